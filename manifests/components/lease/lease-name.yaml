# Overlays rename this object, and with it the Lease: see ../sidecar/names/references.yaml.
apiVersion: bellwether.dev/v1
kind: LeaseName
metadata:
  name: WORKLOAD-lock
  annotations: {config.kubernetes.io/local-config: "true"}
