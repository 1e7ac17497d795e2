apiVersion: v1
kind: ServiceAccount
metadata:
  name: reports
automountServiceAccountToken: false
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: reports
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: reports
---
# Without anything for the sidecar, except the lines that ask whether this replica leads.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: reports
spec:
  replicas: 3
  selector:
    matchLabels:
      app.kubernetes.io/name: reports
  template:
    metadata:
      labels:
        app.kubernetes.io/name: reports
    spec:
      serviceAccountName: reports
      securityContext:
        runAsNonRoot: true
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: worker
          image: busybox:1.37
          command: [sh, -c]
          args:
            - |
              # 200 means yes, and the body has the term. Everything else means no: a 503, a refused connection, a timeout.
              term_if_leading() {
                answer=$(wget -q -Y off -T 1 -O - "http://localhost:4040/leader?identity=$POD_NAME&valid_for=100ms" 2>/dev/null) || return 1
                echo "$answer" | sed 's/.*"term":\([0-9]*\).*/\1/'
              }
              trap 'exit 0' TERM INT
              while :; do
                # Wait until the next full minute.
                sleep $((60 - $(date +%s) % 60)) & wait $!
                # Ask immediately before the job: a 200 is valid for its valid_for_ms, at most valid_for. A longer job must ask
                # again before each step with an external effect. Or it sends the term with each write, and the resource refuses
                # lower terms.
                if term=$(term_if_leading); then
                  echo "$(date -u +%FT%TZ) $POD_NAME makes the report, in term $term"
                fi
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
