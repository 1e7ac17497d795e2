# Overlays run after a component, and then Kustomize updates only references to objects. So each name belongs to an object of the group
# bellwether.dev, which is not in the output. A reference to the workload would also rename elections that the components did not add.
nameReference:
  - group: bellwether.dev
    kind: ElectionName
    fieldSpecs:
      - {group: apps, path: spec/template/metadata/labels/bellwether.dev\/election}
      - {kind: CronJob, path: spec/jobTemplate/spec/template/metadata/labels/bellwether.dev\/election}
      - {kind: Service, path: spec/selector/bellwether.dev\/election}
      - {kind: ServiceAccount, path: metadata/labels/bellwether.dev\/election}
      - {kind: RoleBinding, path: metadata/labels/bellwether.dev\/election}
      - {kind: RoleBinding, path: metadata/labels/bellwether.dev\/workload}
      - {kind: ValidatingAdmissionPolicyBinding, path: spec/paramRef/selector/matchLabels/bellwether.dev\/workload}
      # Your own objects may select the election's pods, too.
      - {group: apps, path: spec/selector/matchLabels/bellwether.dev\/election}
      - {group: apps, path: spec/template/spec/topologySpreadConstraints/labelSelector/matchLabels/bellwether.dev\/election}
      - group: apps
        path: "spec/template/spec/affinity/podAntiAffinity/preferredDuringSchedulingIgnoredDuringExecution/podAffinityTerm/\
          labelSelector/matchLabels/bellwether.dev\\/election"
      - group: apps
        path: "spec/template/spec/affinity/podAntiAffinity/requiredDuringSchedulingIgnoredDuringExecution/\
          labelSelector/matchLabels/bellwether.dev\\/election"
      - {kind: PodDisruptionBudget, path: spec/selector/matchLabels/bellwether.dev\/election}
      - {kind: PodMonitor, path: spec/selector/matchLabels/bellwether.dev\/election}
      - {kind: NetworkPolicy, path: spec/podSelector/matchLabels/bellwether.dev\/election}
      - {kind: NetworkPolicy, path: spec/ingress/from/podSelector/matchLabels/bellwether.dev\/election}
      - {kind: NetworkPolicy, path: spec/egress/to/podSelector/matchLabels/bellwether.dev\/election}
  - group: bellwether.dev
    kind: LeaseName
    fieldSpecs:
      - {group: apps, path: spec/template/spec/initContainers/args}
      - {kind: Role, path: rules/resourceNames}
      - {kind: ServiceAccount, path: metadata/labels/bellwether.dev\/lease}
      - {kind: RoleBinding, path: metadata/labels/bellwether.dev\/lease}
  # A policy is cluster-scoped, so its name must differ between namespaces, but Kustomize cannot put a namespace into a name. It does
  # append a hash of the content to the name of a generated ConfigMap. So the policy takes the name of a ConfigMap that holds the namespace.
  - group: bellwether.dev
    kind: ConfigMap
    fieldSpecs:
      - {kind: ValidatingAdmissionPolicy, path: metadata/name}
      - {kind: ValidatingAdmissionPolicyBinding, path: metadata/name}
      - {kind: ValidatingAdmissionPolicyBinding, path: spec/policyName}

# These rules apply to your own objects too, so a policy finds its namespace by a label that only the components use.
namespace:
  - {group: bellwether.dev, kind: ConfigMap, path: data/namespace}
  - {kind: RoleBinding, path: metadata/labels/bellwether.dev\/namespace}
  - {kind: ValidatingAdmissionPolicyBinding, path: spec/paramRef/selector/matchLabels/bellwether.dev\/namespace}
