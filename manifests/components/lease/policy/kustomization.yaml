# The admission policy for Leases. It limits the accounts of the RoleBinding that has the labels of its election and namespace.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component

resources:
  - policy.yaml

components:
  - ../../sidecar/names

# Gives the policy its name: see ../../sidecar/names/references.yaml.
configMapGenerator:
  - name: WORKLOAD-bellwether-leases
    literals: [namespace=NONE]
    options:
      annotations: {config.kubernetes.io/local-config: "true"}

patches:
  - patch: "- {op: replace, path: /apiVersion, value: bellwether.dev/v1}"
    target: {kind: ConfigMap, name: WORKLOAD-bellwether-leases}
