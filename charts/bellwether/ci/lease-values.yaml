# Without etcd: the lock is a Lease object. It has its own name, because the election's name is not valid for an object.
lock:
  kind: lease
  leaseName: night-shift.lock
  flowSchema:
    enabled: true
rbac:
  jobs: true
  locks: true
election:
  name: Night_Shift
  epoch: 1
containers:
  - name: worker
    image: busybox:1.37
    command: [sh, -c, "while :; do timeout 1 wget -q -O /dev/null localhost:4040/leader?valid_for=100ms && echo working; sleep 1; done"]
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 1000
  seccompProfile:
    type: RuntimeDefault
networkPolicy:
  enabled: true
  apiServerTo:
    - ipBlock: {cidr: 10.0.1.1/32}
