# components/sidecar with a Lease object of Kubernetes as the lock. It needs no etcd and no settings. See manifests/README.md.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component

components:
  - policy
  - ../sidecar

resources:
  - lease-name.yaml
  - role.yaml
  - role-binding.yaml

patches:
  - path: sidecar.yaml
    target: {group: apps, kind: Deployment|StatefulSet}

transformers:
  - ../sidecar/last-init-container
  - ../sidecar/former-names

replacements:
  # The Lease's name is <workload>-lock. If it were only the workload's name, kustomize could mistake the name in the Role for that of a
  # ConfigMap or Secret, and add a namePrefix to it.
  - source: {group: apps, fieldPath: metadata.name}
    targets:
      - select: {group: apps}
        fieldPaths:
          - spec.template.spec.initContainers.[name=bellwether].envFrom.0.configMapRef.name
          - spec.template.spec.initContainers.[name=bellwether].envFrom.1.configMapRef.name
          - spec.template.spec.initContainers.[name=bellwether].args.3
        options: {delimiter: "-", index: 0}
      - select: {kind: Role, name: WORKLOAD-lease}
        fieldPaths: [rules.0.resourceNames.0]
        options: {delimiter: "-", index: 0}
      - select: {kind: RoleBinding, name: WORKLOAD-lease}
        fieldPaths:
          - roleRef.name
          - metadata.labels.[bellwether.dev/election]
          - metadata.labels.[bellwether.dev/lease]
          - metadata.labels.[bellwether.dev/workload]
        options: {delimiter: "-", index: 0}
      - select: {kind: ValidatingAdmissionPolicyBinding, name: WORKLOAD-bellwether-leases}
        fieldPaths: [spec.policyName, "spec.paramRef.selector.matchLabels.[bellwether.dev/workload]"]
        options: {delimiter: "-", index: 0}
  # Tells manifests/policy.yaml which Lease the account may write.
  - source: {kind: Role, name: WORKLOAD-lease, fieldPath: rules.0.resourceNames.0}
    targets:
      - select: {kind: ServiceAccount}
        fieldPaths: ["metadata.labels.[bellwether.dev/lease]"]
        options: {create: true}
  - source: {group: apps, fieldPath: spec.template.spec.serviceAccountName}
    targets:
      - select: {kind: RoleBinding, name: WORKLOAD-lease}
        fieldPaths: ["subjects.0.name"]
  # These must be last, because the replacements above find the objects by their old names.
  - source: {group: apps, fieldPath: metadata.name}
    targets:
      - {select: {name: WORKLOAD-lease}, fieldPaths: [metadata.name], options: {delimiter: "-", index: 0}}
      - {select: {name: WORKLOAD-lock}, fieldPaths: [metadata.name], options: {delimiter: "-", index: 0}}
      - {select: {name: WORKLOAD-bellwether-leases}, fieldPaths: [metadata.name], options: {delimiter: "-", index: 0}}
