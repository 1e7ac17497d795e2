# Leaves out the admission policies, which need a cluster administrator and Kubernetes 1.30. List it after the component that adds the
# sidecar. See "The policy" in manifests/README.md.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component

patches:
  - patch: "{apiVersion: v1, kind: Any, metadata: {name: any}, $patch: delete}"
    target: {group: admissionregistration.k8s.io, name: WORKLOAD-bellwether-(pods|leases)}
