# The changes to the sidecar. The kind and name below do not matter: the kustomization selects the workload.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: WORKLOAD
spec:
  template:
    spec:
      initContainers:
        - name: bellwether
          env:
            - name: BELLWETHER_ADVERTISE
              valueFrom: {fieldRef: {fieldPath: status.podIP}}
            # Pods in a sandbox, such as Kata or gVisor, have their own boot ids, but are lost with their node.
            - name: BELLWETHER_MACHINE
              valueFrom: {fieldRef: {fieldPath: spec.nodeName}}
          ports:
            - {name: heartbeat, containerPort: 4043, protocol: TCP}
      # The loss of a node that has both the leader and its deputy costs a whole lease.
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchExpressions: [{key: bellwether.dev/election, operator: Exists}]
          # Only the pods of this workload's revision count. The old pods of a rollout would otherwise push all new ones to the same node.
          matchLabelKeys: [pod-template-hash, controller-revision-hash]
