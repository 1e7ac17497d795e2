# The leader's Service sends to the leader port of every replica. It needs no label.
lock:
  kind: lease
label:
  enabled: false
leaderPort:
  enabled: true
  protocol: http
containers:
  - name: web
    image: busybox:1.37
    command: [httpd, -f, -p, "8080", -h, /tmp]
    ports:
      - {name: http, containerPort: 8080}
    readinessProbe:
      tcpSocket: {port: http}
podSecurityContext:
  runAsUser: 1000
service:
  leader:
    ports:
      - {name: http, port: 80, targetPort: http}
networkPolicy:
  enabled: true
  appFrom:
    - podSelector:
        matchLabels: {tier: frontend}
