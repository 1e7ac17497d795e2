# A deputy for machines that pause for long.
lock:
  kind: lease
timings:
  failoverTime: 30s
  leaseTtl: 5m
