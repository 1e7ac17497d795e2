# An unchanged program that runs on one of two pods, with the leader lock in a Lease: docs/exec-kubernetes.md.
# Replace the two images, the command after `--`, its port and its health check.
#
#   kubectl apply --namespace NAMESPACE --filename manifests/exec.yaml
#
# WARNING: the program can read Bellwether's token, so apply manifests/policy.yaml too. Without it, the token can change the image of every
# pod in the namespace, and create any Lease there.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: singleton
  labels: {bellwether.dev/election: singleton, bellwether.dev/lease: singleton}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: singleton}
rules:
  - {apiGroups: [coordination.k8s.io], resources: [leases], resourceNames: [singleton], verbs: [get, list, watch, update]}
  - {apiGroups: [coordination.k8s.io], resources: [leases], verbs: [create]}
  - {apiGroups: [""], resources: [pods], verbs: [get, list, watch, patch]}
  - {apiGroups: [""], resources: [events], verbs: [create]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: singleton}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: singleton}
subjects: [{kind: ServiceAccount, name: singleton}]
---
apiVersion: v1
kind: Service
metadata: {name: singleton-leader}
spec:
  # Standbys are ready too, but nothing listens there.
  selector: {bellwether.dev/election: singleton, bellwether.dev/role: leader}
  ports: [{name: http, port: 80, targetPort: http}]
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: singleton}
spec:
  maxUnavailable: 1
  selector: {matchLabels: {bellwether.dev/election: singleton}}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: singleton}
spec:
  replicas: 2
  selector: {matchLabels: {bellwether.dev/election: singleton}}
  template:
    metadata:
      labels: {bellwether.dev/election: singleton}
      # Otherwise the emptyDir keeps the cluster autoscaler from removing the node.
      annotations: {cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes: bellwether-binary}
    spec:
      serviceAccountName: singleton
      # Keep it 5 seconds above --drain-timeout.
      terminationGracePeriodSeconds: 30
      securityContext: {runAsNonRoot: true, runAsUser: 65534, runAsGroup: 65534, seccompProfile: {type: RuntimeDefault}}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector: {matchLabels: {bellwether.dev/election: singleton}}
      volumes: [{name: bellwether-binary, emptyDir: {}}]
      initContainers:
        - name: bellwether
          image: bellwether:0.6.0
          args: [copy-binary, /shared]
          volumeMounts: [{name: bellwether-binary, mountPath: /shared}]
          resources: {requests: {cpu: 10m, memory: 16Mi}, limits: {memory: 64Mi}}
          securityContext: {readOnlyRootFilesystem: true, allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
      containers:
        - name: app
          image: busybox:1.37
          command:
            - /bellwether
            - exec
            - --election=singleton
            - --lock=lease
            - --telemetry=[::]:4041
            - --app-health=pod
            - --container-name=app
            - --drain-timeout=25s
            # Only the program gets SIGTERM, as it would from the kubelet.
            - --kill-mode=mixed
            - --command-health=http://localhost:8080/
            - --
          args: [sh, -c, cd /dev/shm && hostname > index.html && exec httpd -f -p 8080]
          env:
            - {name: BELLWETHER_IDENTITY, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: BELLWETHER_POD_REVISION, valueFrom: {fieldRef: {fieldPath: "metadata.labels['pod-template-hash']"}}}
            - {name: BELLWETHER_POD_ELECTION, valueFrom: {fieldRef: {fieldPath: "metadata.labels['bellwether.dev/election']"}}}
          ports: [{name: http, containerPort: 8080}, {name: telemetry, containerPort: 4041}]
          # The kubelet probes Bellwether, because the program does not run on a standby.
          livenessProbe: {httpGet: {path: /livez, port: telemetry}, timeoutSeconds: 5}
          # This probe only stops a rollout with wrong settings. Slow responses must not take the leader out of its Service.
          readinessProbe: {httpGet: {path: "/readyz?gate=rollout", port: telemetry}, periodSeconds: 5, failureThreshold: 1000}
          volumeMounts: [{name: bellwether-binary, mountPath: /bellwether, subPath: bellwether, readOnly: true}]
          resources: {requests: {cpu: 20m, memory: 32Mi}, limits: {memory: 128Mi}}
          securityContext: {readOnlyRootFilesystem: true, allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
