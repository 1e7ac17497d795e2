# Makes the replicas prefer different nodes, so that one drain or one lost node does not take them all. components/sidecar includes it.
#
# A topology spread constraint would turn off the scheduler's default constraints, which spread the pods over zones.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component

patches:
  # A replacement creates nothing below a field that is null, as in `affinity:`. This turns such fields into maps.
  - patch: "{apiVersion: apps/v1, kind: Deployment, metadata: {name: any}, spec: {template: {spec: {affinity: {podAntiAffinity: {}}}}}}"
    target: {group: apps}

# A strategic merge would replace the pod's own terms, and a JSON patch cannot append to a missing list. A replacement creates the list if
# necessary, and appends an item if none matches. The match is a regular expression, and no valid weight has letters.
replacements:
  - source: {group: apps, fieldPath: metadata.name}
    targets:
      - select: {group: apps}
        fieldPaths: ["spec.template.spec.affinity.podAntiAffinity.preferredDuringSchedulingIgnoredDuringExecution.[weight=NEW].name"]
        options: {create: true}

# This runs after the replacement.
transformers:
  - |
    apiVersion: builtin
    kind: PatchTransformer
    metadata: {name: node-spread}
    target: {group: apps}
    patch: |-
      - op: replace
        path: /spec/template/spec/affinity/podAntiAffinity/preferredDuringSchedulingIgnoredDuringExecution/-1
        value: {weight: 100, podAffinityTerm: {topologyKey: kubernetes.io/hostname, labelSelector: {matchLabels: {}}}}
      - op: copy
        from: /metadata/name
        path: "/spec/template/spec/affinity/podAntiAffinity/preferredDuringSchedulingIgnoredDuringExecution/-1/podAffinityTerm/\
          labelSelector/matchLabels/bellwether.dev~1election"
