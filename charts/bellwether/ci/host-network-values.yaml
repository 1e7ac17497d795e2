# On the node's network, so the ports are the node's.
hostNetwork: true
http:
  listen: [localhost:14040]
telemetry:
  port: 14041
containers:
  - name: agent
    image: busybox:1.37
    command: [sh, -c]
    args:
      - |
        while :; do
          timeout 1 wget -q -O /dev/null "http://localhost:14040/leader?identity=$POD_NAME&valid_for=100ms" && echo working
          sleep 1
        done
    env:
      - name: POD_NAME
        valueFrom: {fieldRef: {fieldPath: metadata.name}}
    ports:
      - {name: http, containerPort: 18080}
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 1000
  seccompProfile:
    type: RuntimeDefault
etcd:
  trial:
    enabled: true
