apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: WORKLOAD-lease
  # The admission policy finds this binding by its labels, and limits its subjects.
  labels:
    bellwether.dev/election: WORKLOAD
    bellwether.dev/lease: WORKLOAD-lock
    bellwether.dev/namespace: NONE
    bellwether.dev/workload: WORKLOAD
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: WORKLOAD-lease
subjects:
  # Without a namespace here, it is the binding's own.
  - kind: ServiceAccount
    name: ACCOUNT
