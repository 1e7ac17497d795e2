# An unchanged server that runs only on the leader.
exec: {container: server, restart: on-failure}
lock: {kind: lease}
timings: {failoverTime: 3s, leaseTtl: 15s}
leaderPort: {enabled: true}
networkPolicy: {enabled: true}
metrics:
  podMonitor: {enabled: true}
podSecurityContext: {runAsUser: 1000}
containers:
  - name: server
    image: busybox:1.37
    command: [httpd]
    args: [-f, -p, $(PORT), -h, /etc]
    env: [{name: PORT, value: "8080"}]
    ports: [{name: http, containerPort: 8080}]
    startupProbe: {tcpSocket: {port: http}, periodSeconds: 2, failureThreshold: 30}
    livenessProbe: {httpGet: {path: /hostname, port: http}}
