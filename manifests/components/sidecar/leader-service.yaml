# Routes to the pod with the leader's label. It does not stop a former leader from acting, so the application behind this Service must ask
# its own sidecar. docs/limits.md says for how long the Service can route to the wrong pod, or to none.
apiVersion: v1
kind: Service
metadata:
  name: WORKLOAD-leader
spec:
  # Headless: the name resolves to the leader's pod, and works with every port. examples/stateful-set has a Service with ports and its own
  # address, which does not depend on DNS caches.
  clusterIP: None
  selector:
    bellwether.dev/election: WORKLOAD
    bellwether.dev/role: leader
