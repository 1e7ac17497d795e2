# The kind and name below do not matter: the kustomization selects the workload.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: WORKLOAD
spec:
  template:
    spec:
      # The loss of a node that has both the leader and its deputy costs a whole lease.
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchExpressions: [{key: bellwether.dev/election, operator: Exists}]
          # Only the pods of this workload's revision count. The old pods of a rollout would otherwise push all new ones to the same node.
          matchLabelKeys: [pod-template-hash, controller-revision-hash]
