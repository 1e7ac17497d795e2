# An application whose owner of shards is a thread of the test: series/shards/owners.rs. On SIGTERM it tells that owner, and ends when
# the owner has left.
podSecurityContext: {runAsUser: 1000}
containers:
  - name: app
    image: busybox:1.37
    command: [sh, -c]
    args:
      - |
        cd /dev/shm
        trap 'touch sigterm; while [ -e owner ]; do usleep 50000; done; exit 0' TERM
        sleep infinity & wait
# Both nodes have pods, and the store survives the loss of node-2.
topologySpreadConstraints:
  - {maxSkew: 1, topologyKey: kubernetes.io/hostname, whenUnsatisfiable: DoNotSchedule}
etcd:
  trial:
    nodeSelector: {kubernetes.io/hostname: node-1}
