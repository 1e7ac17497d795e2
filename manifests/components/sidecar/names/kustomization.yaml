# Makes the election, the Lease and the policies follow the `namePrefix`, `nameSuffix` and `namespace` of every overlay.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component

configurations:
  - references.yaml
