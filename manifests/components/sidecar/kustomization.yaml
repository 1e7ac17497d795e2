# Adds the sidecar to the Deployment or StatefulSet of the kustomization that uses this component. See manifests/README.md.
#
# There must be exactly one such workload, and it must name its service account. Otherwise kustomize fails, because the replacements
# below copy from the only object of the group apps. An election belongs to one workload. If you have several workloads, write a
# kustomization for each, and one above that has them as its resources.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component

components:
  - policy
  - namespace
  - ../node-spread

resources:
  - defaults.yaml
  - election-name.yaml
  - role.yaml
  - role-binding.yaml
  - leader-service.yaml

patches:
  # A strategic merge creates missing lists, but it puts a new init container first.
  - path: sidecar.yaml
    target: {group: apps, kind: Deployment|StatefulSet}
  # A replacement keeps the type of a field that exists. In a new field, a name such as 1234 would become a number.
  - patch: "{apiVersion: v1, kind: ServiceAccount, metadata: {name: any, labels: {bellwether.dev/election: WORKLOAD}}}"
    target: {kind: ServiceAccount}

transformers:
  - last-init-container
  - former-names

replacements:
  # The election and all objects get their names from the workload.
  - source: {group: apps, fieldPath: metadata.name}
    targets:
      - select: {group: apps}
        fieldPaths: ["spec.template.metadata.labels.[bellwether.dev/election]"]
      - select: {group: apps}
        fieldPaths:
          - spec.template.spec.initContainers.[name=bellwether].envFrom.0.configMapRef.name
          - spec.template.spec.initContainers.[name=bellwether].envFrom.1.configMapRef.name
          - spec.template.spec.volumes.[name=bellwether-etcd].projected.sources.0.secret.name
        options: {delimiter: "-", index: 0}
      - select: {kind: Service, name: WORKLOAD-leader}
        fieldPaths: ["spec.selector.[bellwether.dev/election]"]
      # For manifests/policy.yaml, which limits the account if no-admission-policy has removed the workload's own policies.
      - select: {kind: ServiceAccount}
        fieldPaths: ["metadata.labels.[bellwether.dev/election]"]
      - select: {kind: RoleBinding, name: WORKLOAD-pod-label}
        fieldPaths: [roleRef.name, "metadata.labels.[bellwether.dev/election]", "metadata.labels.[bellwether.dev/workload]"]
        options: {delimiter: "-", index: 0}
      - select: {kind: ValidatingAdmissionPolicyBinding, name: WORKLOAD-bellwether-pods}
        fieldPaths: [spec.policyName, "spec.paramRef.selector.matchLabels.[bellwether.dev/workload]"]
        options: {delimiter: "-", index: 0}
  - source: {group: apps, fieldPath: spec.template.spec.serviceAccountName}
    targets:
      - select: {kind: RoleBinding, name: WORKLOAD-pod-label}
        fieldPaths: ["subjects.0.name"]
  # These must be last, because the replacements above find the objects by their old names.
  - source: {group: apps, fieldPath: metadata.name}
    targets:
      - {select: {name: WORKLOAD-leader}, fieldPaths: [metadata.name], options: {delimiter: "-", index: 0}}
      - {select: {name: WORKLOAD-pod-label}, fieldPaths: [metadata.name], options: {delimiter: "-", index: 0}}
      - {select: {name: WORKLOAD-bellwether-defaults}, fieldPaths: [metadata.name], options: {delimiter: "-", index: 0}}
      - {select: {name: WORKLOAD-bellwether-pods}, fieldPaths: [metadata.name], options: {delimiter: "-", index: 0}}
      - {select: {kind: ElectionName}, fieldPaths: [metadata.name]}
