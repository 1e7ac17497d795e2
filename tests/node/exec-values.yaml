# A program that knows nothing of the election. All replicas append to one file, whose order shows whether two have run at once.
# After SIGTERM it works for another 4 s, which is twice the stop timeout.
replicas: 2
topologySpreadConstraints:
  - {maxSkew: 1, topologyKey: kubernetes.io/hostname, whenUnsatisfiable: DoNotSchedule}
podSecurityContext: {runAsUser: 1000, fsGroup: 1000}
volumes: [{name: journal, persistentVolumeClaim: {claimName: journal}}]
containers:
  - name: app
    image: busybox:1.37
    command: [sh, -c]
    args:
      - |
        note() { read -r now _ < /proc/uptime; echo "$now $(POD)/$BELLWETHER_TERM $1" >> /journal/lines; }
        left=-1
        trap 'left=80' TERM
        touch /dev/shm/alive
        while [ $left != 0 ]; do note works; sleep 0.05; left=$((left - 1)); done
        note finished
    env: [{name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}]
    volumeMounts: [{name: journal, mountPath: /journal}]
    securityContext: {readOnlyRootFilesystem: true}
    livenessProbe: {exec: {command: [busybox, test, -e, /dev/shm/alive]}, periodSeconds: 2, timeoutSeconds: 2}
