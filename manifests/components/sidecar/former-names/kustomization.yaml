# A transformer in a folder of its own, because a component cannot read a file of another component.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - transformer.yaml
