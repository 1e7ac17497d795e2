# Replaces another tool that labels only the leader. A cluster administrator creates the policy.
label:
  preset: vault
  follower: ""
serviceAccount:
  create: false
  name: vault-agent
rbac:
  create: false
admissionPolicy:
  enabled: false
etcd:
  trial:
    enabled: true
    persistence:
      enabled: true
      storageClassName: fast
