# This is merged into the workload. The kind and name below do not matter: the kustomization selects the workload.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: WORKLOAD
spec:
  template:
    metadata:
      labels:
        bellwether.dev/election: WORKLOAD
    spec:
      # Only the sidecar has the token, from its own volume. If your application needs the Kubernetes API, set this to true again in your
      # kustomization: its patches are applied after those of components.
      automountServiceAccountToken: false
      initContainers:
        - name: bellwether
          image: bellwether:0.7.0
          imagePullPolicy: IfNotPresent
          # Makes it a native sidecar, which keeps running next to the containers.
          restartPolicy: Always
          args: [run]
          # BELLWETHER_ETCD_ENDPOINTS, and any other variable that `bellwether run --help` lists.
          envFrom:
            - configMapRef:
                name: WORKLOAD-bellwether-defaults
            - configMapRef:
                name: WORKLOAD-bellwether
          # These take precedence over the variables from the ConfigMap.
          env:
            - name: BELLWETHER_IDENTITY
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: BELLWETHER_POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: BELLWETHER_POD_NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - name: BELLWETHER_NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - name: BELLWETHER_ELECTION
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['bellwether.dev/election']"}}
            - name: BELLWETHER_POD_ELECTION
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['bellwether.dev/election']"}}
            # Empty unless the pod is a Job's. Such a pod leads only while no other pod can.
            - name: BELLWETHER_POD_JOB
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['batch.kubernetes.io/job-name']"}}
            # With these two addresses, a deputy is the default: docs/deputy.md.
            - name: BELLWETHER_POD_IP
              valueFrom: {fieldRef: {fieldPath: status.podIP}}
            - name: BELLWETHER_NODE_IP
              valueFrom: {fieldRef: {fieldPath: status.hostIP}}
            # A pod has one of these labels: from a Deployment, from a StatefulSet, or from Argo Rollouts.
            - name: POD_TEMPLATE_HASH
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['pod-template-hash']"}}
            - name: CONTROLLER_REVISION_HASH
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['controller-revision-hash']"}}
            - name: ARGO_ROLLOUTS_REVISION
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['rollouts-pod-template-hash']"}}
            - name: BELLWETHER_POD_REVISION
              value: $(POD_TEMPLATE_HASH)$(CONTROLLER_REVISION_HASH)$(ARGO_ROLLOUTS_REVISION)
            # The health check leaves out the sidecar's own container.
            - name: BELLWETHER_CONTAINER_NAME
              value: bellwether
            - name: BELLWETHER_POD_LABEL
              value: "on"
            # After a restart of its container, a sidecar still leads in the same term: docs/state-dir.md.
            - name: BELLWETHER_STATE_DIR
              value: /run/bellwether-state
          ports:
            - name: telemetry
              containerPort: 4041
              protocol: TCP
          startupProbe:
            # A command, because a service mesh sends the kubelet's requests to its proxy, which may start only after this probe.
            exec: {command: [/bellwether, probe, readyz]}
            periodSeconds: 1
            # On a saturated node the command needs seconds to start, and a shorter limit kills every try.
            timeoutSeconds: 10
            failureThreshold: 60
          livenessProbe:
            httpGet: {path: /livez, port: telemetry}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 3
          # It stops a rollout whose pods could not lead. Standbys pass it, too.
          readinessProbe:
            httpGet: {path: "/readyz?gate=rollout", port: telemetry}
            # A shorter period records more warnings on terminating pods. A longer one can keep a pod unready after a restart.
            periodSeconds: 5
            timeoutSeconds: 5
            # A sidecar that is slow to respond must not remove a ready application from its Services.
            failureThreshold: 1000
          resources:
            requests: {cpu: 10m, memory: 16Mi}
            limits: {memory: 96Mi}
          securityContext:
            runAsNonRoot: true
            runAsUser: 65532
            runAsGroup: 65532
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
            seccompProfile: {type: RuntimeDefault}
          # `kubectl describe pod` then shows why the sidecar refused its configuration.
          terminationMessagePolicy: FallbackToLogsOnError
          volumeMounts:
            - name: bellwether-token
              mountPath: /var/run/secrets/kubernetes.io/serviceaccount
              readOnly: true
            - name: bellwether-etcd
              mountPath: /etc/bellwether/etcd
              readOnly: true
            - name: bellwether-state
              mountPath: /run/bellwether-state
      volumes:
        - name: bellwether-token
          projected:
            # Readable for every user, but only the sidecar mounts this volume.
            defaultMode: 0444
            sources:
              - serviceAccountToken:
                  path: token
                  # Not the usual 3607: API servers treat that number as an old client's, and issue a token that is valid for a year.
                  expirationSeconds: 3600
              - configMap:
                  name: kube-root-ca.crt
                  items: [{key: ca.crt, path: ca.crt}]
              - downwardAPI:
                  items: [{path: namespace, fieldRef: {apiVersion: v1, fieldPath: metadata.namespace}}]
        # For etcd's certificates and password. The Secret's keys become files in /etc/bellwether/etcd.
        - name: bellwether-etcd
          projected:
            defaultMode: 0444
            sources:
              - secret:
                  name: WORKLOAD-bellwether-etcd
                  optional: true
        # In memory, so that a slow disk cannot delay the sidecar, and the state is deleted with the pod, whose name is the identity.
        - name: bellwether-state
          emptyDir: {medium: Memory, sizeLimit: 1Mi}
