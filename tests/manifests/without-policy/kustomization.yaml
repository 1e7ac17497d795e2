# For `make lint`, which checks a component only through a kustomization that uses it. No example goes without its policies.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - ../../../manifests/examples/web
components:
  - ../../../manifests/components/no-admission-policy
