apiVersion: v1
kind: ServiceAccount
metadata:
  name: queue
automountServiceAccountToken: false
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: queue
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: queue
---
# Without anything for the sidecar, except the lines that ask whether this replica leads.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: queue
spec:
  replicas: 3
  selector:
    matchLabels:
      app.kubernetes.io/name: queue
  template:
    metadata:
      labels:
        app.kubernetes.io/name: queue
    spec:
      serviceAccountName: queue
      securityContext:
        runAsNonRoot: true
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: worker
          image: busybox:1.37
          command: [sh, -c]
          args:
            - |
              # 200 means yes, for the valid_for_ms in the body. So the worker asks before each entry, for as long as one takes.
              # A handover waits until that time is over.
              trap 'exit 0' TERM INT
              while :; do
                if wget -q -Y off -T 1 -O /dev/null "http://localhost:4040/leader?identity=$POD_NAME&valid_for=100ms" 2>/dev/null; then
                  echo "$(date -u +%FT%TZ) $POD_NAME takes the next entry"
                fi
                sleep 1 & wait $!
              done
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
          resources:
            requests: {cpu: 10m, memory: 8Mi}
            limits: {memory: 32Mi}
          securityContext:
            runAsUser: 65534
            runAsGroup: 65534
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
            capabilities: {drop: [ALL]}
