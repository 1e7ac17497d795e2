apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: WORKLOAD-lease
rules:
  # Only the Lease that is the lock. RBAC cannot limit `create` to a name: the admission policy does that.
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    resourceNames: [WORKLOAD-lock]
    verbs: [get, list, watch, update]
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [create]
