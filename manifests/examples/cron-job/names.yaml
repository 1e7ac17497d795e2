# A namePrefix or nameSuffix renames these objects, and with them the election and its Leases. They are not in the output.
apiVersion: bellwether.dev/v1
kind: ElectionName
metadata:
  name: report
  annotations: {config.kubernetes.io/local-config: "true"}
---
apiVersion: bellwether.dev/v1
kind: LeaseName
metadata:
  name: report
  annotations: {config.kubernetes.io/local-config: "true"}
