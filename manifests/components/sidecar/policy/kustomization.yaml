# The admission policy for pods. It limits the accounts of the RoleBinding that has the labels of its workload and namespace.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component

resources:
  - policy.yaml

components:
  - ../names

# Gives the policy its name: see ../names/references.yaml.
configMapGenerator:
  - name: WORKLOAD-bellwether-pods
    literals: [namespace=NONE]
    options:
      annotations: {config.kubernetes.io/local-config: "true"}

patches:
  - patch: "- {op: replace, path: /apiVersion, value: bellwether.dev/v1}"
    target: {kind: ConfigMap, name: WORKLOAD-bellwether-pods}
