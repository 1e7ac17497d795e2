# Puts the objects of the components into the namespace that the workload names.
#
# A replacement fails if its source is missing, and a workload need not name a namespace. So the source is a field that always exists.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component

patches:
  # Fails if the component is used twice. A target also finds objects by their former names, and those would be renamed again.
  - patch: "- {op: test, path: /metadata/name, value: WORKLOAD-leader}"
    target: {kind: Service, name: WORKLOAD-leader}
  - patch: "- {op: add, path: /bellwetherNamespace, value: NONE}"
    target: {group: apps}
  # Every name but `default`, because a target cannot tell that from a missing namespace.
  - patch: "- {op: copy, from: /metadata/namespace, path: /bellwetherNamespace}"
    target: {group: apps, namespace: ".{1,6}|.{8,}|[^d].*|.[^e].*|..[^f].*|...[^a].*|....[^u].*|.....[^l].*|......[^t]"}
  # A replacement keeps the type of a field that exists. In a new field, a name such as 1234 would become a number.
  - patch: "- {op: add, path: /metadata/namespace, value: NONE}"
    target: {name: "WORKLOAD(-.*)?"}

replacements:
  - source: {group: apps, fieldPath: bellwetherNamespace}
    targets:
      - select: {group: bellwether.dev, kind: ConfigMap}
        fieldPaths: [data.namespace]
      - select: {kind: RoleBinding, namespace: NONE}
        fieldPaths: ["metadata.labels.[bellwether.dev/namespace]"]
      - select: {kind: ValidatingAdmissionPolicyBinding, namespace: NONE}
        fieldPaths: ["spec.paramRef.selector.matchLabels.[bellwether.dev/namespace]"]
      - select: {namespace: NONE}
        fieldPaths: [metadata.namespace]

# These run after the replacements.
transformers:
  - |
    apiVersion: builtin
    kind: PatchTransformer
    metadata: {name: workload}
    patch: "- {op: remove, path: /bellwetherNamespace}"
    target: {group: apps}
  - |
    apiVersion: builtin
    kind: PatchTransformer
    metadata: {name: without-a-namespace}
    patch: "- {op: remove, path: /metadata/namespace}"
    target: {namespace: NONE}
