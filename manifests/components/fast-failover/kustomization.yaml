# For a deputy where the default has none, as with a command or a hook: it gives the sidecar its address, node and port. List it after
# the component that adds the sidecar, and put BELLWETHER_FAILOVER_TIME into your ConfigMap.
# That setting is not in the ConfigMap of defaults, because all revisions share that one,
# and a rollback must restore the setting together with these variables. See docs/add-to-a-workload.md.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component

patches:
  # Fails unless an earlier component has added the sidecar.
  - patch: "- {op: test, path: /spec/template/spec/initContainers/-1/name, value: bellwether}"
    target: {group: apps, kind: Deployment|StatefulSet}
  - path: sidecar.yaml
    target: {group: apps, kind: Deployment|StatefulSet}

transformers:
  - ../sidecar/last-init-container
