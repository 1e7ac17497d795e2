# Turns on fast failover, and spreads the replicas over the nodes. List it after the component that adds the sidecar. The lease keeps the
# sidecar's default of 15 seconds. See docs/add-to-a-workload.md.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component

patches:
  # Fails unless an earlier component has added the sidecar. The setting below would otherwise be lost.
  - patch: "- {op: test, path: /spec/template/spec/initContainers/-1/name, value: bellwether}"
    target: {group: apps, kind: Deployment|StatefulSet}
  - patch: "- {op: add, path: /data/BELLWETHER_FAILOVER_TIME, value: 3s}"
    target: {kind: ConfigMap, name: WORKLOAD-bellwether-defaults}
  - path: sidecar.yaml
    target: {group: apps, kind: Deployment|StatefulSet}

transformers:
  - ../sidecar/last-init-container
