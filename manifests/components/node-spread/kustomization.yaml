# Makes the replicas prefer different nodes. Leave it out if the pod has a topology spread constraint for kubernetes.io/hostname:
# `kubectl apply` keeps only one constraint for each key. See docs/add-to-a-workload.md.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component

patches:
  - path: pod.yaml
    target: {group: apps, kind: Deployment|StatefulSet}
