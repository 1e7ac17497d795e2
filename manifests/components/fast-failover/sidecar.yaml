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
