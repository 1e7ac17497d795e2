# The sidecar as an ordinary container, as before Kubernetes 1.29, and one replica.
sidecar:
  mode: classic
replicas: 1
containers:
  - name: worker
    image: busybox:1.37
    command: [sh, -c, "while :; do timeout 1 wget -q -O /dev/null localhost:4040/leader?valid_for=100ms && echo working; sleep 1; done"]
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 1000
  seccompProfile:
    type: RuntimeDefault
workload:
  strategy:
    type: Recreate
etcd:
  trial:
    enabled: true
