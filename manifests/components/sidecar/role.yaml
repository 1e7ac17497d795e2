apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: WORKLOAD-pod-label
rules:
  # For the sidecar's own pod, and for the election's pods with the leader's label. There are no rights to update, create or delete, and
  # none for sub-resources. RBAC cannot limit `patch` to labels: the admission policy does that.
  - apiGroups: [""]
    resources: [pods]
    verbs: [get, list, watch, patch]
  - apiGroups: [""]
    resources: [events]
    verbs: [create]
