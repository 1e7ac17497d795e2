# Overlays rename this object, and with it the election: see names/references.yaml.
apiVersion: bellwether.dev/v1
kind: ElectionName
metadata:
  name: WORKLOAD
  annotations: {config.kubernetes.io/local-config: "true"}
