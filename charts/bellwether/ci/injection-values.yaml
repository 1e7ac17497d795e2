# The label bellwether.dev/election: web adds the sidecar to the pods of two service accounts. All images come from a mirror.
workload:
  kind: None
injection:
  enabled: true
election:
  name: web
rbac:
  serviceAccounts: [web, worker]
terminationGracePeriodSeconds: 40
metrics:
  scrapeAnnotations: true
global:
  imageRegistry: mirror.example.com
  imagePullSecrets: [mirror]
etcd:
  trial:
    enabled: true
