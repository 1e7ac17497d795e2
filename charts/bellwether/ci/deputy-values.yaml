# A deputy replaces a lost leader after 3 s. Both kinds of NetworkPolicy allow the heartbeat.
lock:
  kind: lease
timings:
  failoverTime: 3s
heartbeat:
  networkPolicy: [Ingress]
networkPolicy:
  enabled: true
