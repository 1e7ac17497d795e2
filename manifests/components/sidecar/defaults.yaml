# Settings that your own ConfigMap can replace. It could not replace variables in the container's `env`.
apiVersion: v1
kind: ConfigMap
metadata:
  name: WORKLOAD-bellwether-defaults
data:
  # A pod leads only while its containers run.
  BELLWETHER_APP_HEALTH: pod
  # IPv6 and IPv4, because the kubelet connects to the pod's address.
  BELLWETHER_TELEMETRY: "[::]:4041"
