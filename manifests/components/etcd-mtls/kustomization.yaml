# components/sidecar for an etcd that requires client certificates. The Secret <workload>-bellwether-etcd must have the keys ca.crt, tls.crt
# and tls.key. See docs/add-to-a-workload.md.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component

components:
  - ../sidecar

patches:
  - path: sidecar.yaml
    target: {group: apps, kind: Deployment|StatefulSet}

transformers:
  - ../sidecar/last-init-container
