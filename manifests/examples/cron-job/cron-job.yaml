apiVersion: v1
kind: ServiceAccount
metadata:
  name: report
  # For manifests/policy.yaml, if you leave out the CronJob's own policy.
  labels:
    bellwether.dev/election: report
    bellwether.dev/lease: report
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: report
rules:
  # RBAC cannot match the start of a name: the admission policy limits the writes to the Leases of this election.
  - {apiGroups: [coordination.k8s.io], resources: [leases], verbs: [get, list, create, update]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: report
  # The admission policy finds this binding by its labels, and limits its subjects. Kustomize fills in the namespace.
  labels:
    bellwether.dev/election: report
    bellwether.dev/lease: report
    bellwether.dev/namespace: NONE
    bellwether.dev/workload: report
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: report}
subjects:
  - {kind: ServiceAccount, name: report}
---
apiVersion: batch/v1
kind: CronJob
metadata:
  name: report
spec:
  # The same as --schedule and --timezone below.
  schedule: 0 2 * * *
  timeZone: Etc/UTC
  # Less than the interval. A Job that starts late still counts for its scheduled time.
  startingDeadlineSeconds: 3600
  # Bellwether prevents an overlap, and the Job that it skips fails. Forbid would skip it in silence, and Replace would stop the run.
  concurrencyPolicy: Allow
  jobTemplate:
    spec:
      # Bellwether does not count the tries.
      backoffLimit: 2
      # More than three times --max-run. Without it, a Job whose pod never starts would never fail.
      activeDeadlineSeconds: 25200
      template:
        metadata:
          labels: {bellwether.dev/election: report}
        spec:
          # Each try gets a pod of its own, whose log stays.
          restartPolicy: Never
          serviceAccountName: report
          securityContext:
            runAsNonRoot: true
            seccompProfile: {type: RuntimeDefault}
          containers:
            - name: report
              image: report
              command:
                - bellwether
                - once
                - report
                - --schedule=0 2 * * *
                - --timezone=Etc/UTC
                - --lock=lease
                # Add --take-over if the command is safe to repeat after its pod was killed or evicted.
                - --retry-failed
                - --max-run=2h
                - --
                - /usr/local/bin/report
              env:
                - name: BELLWETHER_ELECTION
                  valueFrom: {fieldRef: {fieldPath: "metadata.labels['bellwether.dev/election']"}}
                - name: BELLWETHER_NAMESPACE
                  valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
              resources:
                requests: {cpu: 10m, memory: 32Mi}
                limits: {memory: 128Mi}
              securityContext:
                runAsUser: 65534
                runAsGroup: 65534
                readOnlyRootFilesystem: true
                allowPrivilegeEscalation: false
                capabilities: {drop: [ALL]}
