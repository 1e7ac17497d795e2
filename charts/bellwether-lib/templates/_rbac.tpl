{{/* All objects of this library except the pod, as one stream of documents. */}}
{{- define "bellwether.objects" -}}
{{- range $template := list "serviceAccount" "role" "roleBinding" "admissionPolicy" "flowSchema" "leaderService" "podDisruptionBudget" "heartbeatPolicy" "podMonitor" "prometheusRule" "dashboard" -}}
{{- with include (printf "bellwether.%s" $template) $ }}
---
{{ . }}
{{- end -}}
{{- end -}}
{{- end }}

{{- define "bellwether.serviceAccount" -}}
{{- include "bellwether.checkArguments" . -}}
{{- if .config.serviceAccount.create -}}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "bellwether.serviceAccountName" . | quote }}
  namespace: {{ .root.Release.Namespace | quote }}
  labels:
    {{- include "bellwether.labels" . | nindent 4 }}
  {{- with .config.serviceAccount.annotations }}
  annotations:
    {{- toYaml . | nindent 4 }}
  {{- end }}
automountServiceAccountToken: false
{{- end -}}
{{- end }}

{{/* The name of the Role and of its binding. */}}
{{- define "bellwether.roleName" -}}
{{- printf "%s-%s" (include "bellwether.name" .) (eq (include "bellwether.lockKind" .) "lease" | ternary "sidecar" "pod-label") -}}
{{- end }}

{{- define "bellwether.role" -}}
{{- include "bellwether.checkArguments" . -}}
{{- include "bellwether.checkPermissionsStay" . -}}
{{- if and (eq (include "bellwether.hasToken" .) "true") .config.rbac.create -}}
{{- $settings := include "bellwether.settings" . | fromYaml -}}
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: {{ include "bellwether.roleName" . | quote }}
  namespace: {{ .root.Release.Namespace | quote }}
  labels:
    {{- include "bellwether.labels" . | nindent 4 }}
rules:
  {{- if eq $settings.lock "lease" }}
  # Only the Lease that is the lock. RBAC cannot limit `create` to a name: the admission policy does that.
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    resourceNames: [{{ quote $settings.lease }}]
    verbs: [get, list, watch, update]
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [create]
  {{- if .config.rbac.jobs }}
  # Each scheduled job has its own Lease. RBAC cannot match the start of a name: the admission policy limits the writes.
  - apiGroups: [coordination.k8s.io]
    resources: [leases]
    verbs: [get, list, update]
  {{- end }}
  {{- if .config.rbac.locks }}
  {{- include "bellwether.locksRule" . | nindent 2 }}
  {{- end }}
  {{- end }}
  {{- if $settings.labelled }}
  # For the sidecar's own pod, whose status also shows whether the application runs, and for the election's pods with the leader's label.
  # There are no rights to update, create or delete, and none for sub-resources: `pods` does not include pods/exec,
  # pods/ephemeralcontainers, pods/status or pods/resize.
  - apiGroups: [""]
    resources: [pods]
    verbs: [get, list, watch, patch]
  - apiGroups: [""]
    resources: [events]
    verbs: [create]
  {{- else if regexMatch "^pod([?]|$)" (include "bellwether.appHealthTarget" .) }}
  # For the sidecar's own pod, whose status shows whether the application runs.
  - apiGroups: [""]
    resources: [pods]
    verbs: [get, list, watch]
  {{- end }}
{{- end -}}
{{- end }}

{{- define "bellwether.locksRule" -}}
# Each held lock, shard, member and session has its own Lease. The admission policy limits the writes and the deletions to them.
- apiGroups: [coordination.k8s.io]
  resources: [leases]
  verbs: [get, list, watch, create, update, delete]
{{- end }}

{{- define "bellwether.roleBinding" -}}
{{- include "bellwether.checkArguments" . -}}
{{- if and (eq (include "bellwether.hasToken" .) "true") .config.rbac.create -}}
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: {{ include "bellwether.roleName" . | quote }}
  namespace: {{ .root.Release.Namespace | quote }}
  labels:
    {{- include "bellwether.labels" . | nindent 4 }}
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: {{ include "bellwether.roleName" . | quote }}
subjects:
  {{- range (include "bellwether.settings" . | fromYaml).accounts }}
  - kind: ServiceAccount
    name: {{ quote . }}
    namespace: {{ $.root.Release.Namespace | quote }}
  {{- end }}
{{- end -}}
{{- end }}
