{{- define "bellwether.lockKind" -}}
{{- .config.lock.kind -}}
{{- end }}

{{/* Whether the lock is in etcd. Empty if it is not. */}}
{{- define "bellwether.usesEtcd" -}}
{{- has (include "bellwether.lockKind" .) (list "etcd" "queue") | ternary "true" "" -}}
{{- end }}

{{/* The Lease's name, with lock.kind lease. */}}
{{- define "bellwether.leaseName" -}}
{{- .config.lock.leaseName | default .config.election.name | default (include "bellwether.name" .) -}}
{{- end }}

{{/*
Whether the sidecar saves its state in a folder. With a queue it cannot: a queue has no place to note which process leads.
*/}}
{{- define "bellwether.keepsState" -}}
{{- and .config.stateDir.enabled (ne (include "bellwether.lockKind" .) "queue") -}}
{{- end }}

{{/*
The kind of the lock as arguments of `bellwether run`; nothing for etcd. They are arguments because an older sidecar refuses an
unknown argument, but ignores an unknown variable.
*/}}
{{- define "bellwether.lockArguments" -}}
{{- if eq (include "bellwether.lockKind" .) "lease" -}}
- --lock=lease
- --lease-name={{ include "bellwether.leaseName" . }}
{{- else if ne (include "bellwether.lockKind" .) "etcd" -}}
- --lock={{ include "bellwether.lockKind" . }}
{{- end -}}
{{- end }}

{{- define "bellwether.lockFaults" -}}
{{- $config := (index . 0).config -}}
{{- $settings := index . 1 -}}
{{- $lock := $config.lock -}}
{{- $isLease := eq $settings.lock "lease" -}}
{{- $faults := list -}}
{{- if not $settings.usesEtcd -}}
  {{- range $value := include "bellwether.etcdValues" $config | fromYamlArray -}}
    {{- $faults = append $faults (printf "%s is set, but lock.kind is %s, which uses no etcd: remove %s, or set lock.kind to etcd" $value $settings.lock $value) -}}
  {{- end -}}
{{- end -}}
{{- if not $isLease -}}
  {{- range $value, $set := dict "lock.leaseName" $lock.leaseName "lock.flowSchema.enabled" $lock.flowSchema.enabled -}}
    {{- if $set -}}
      {{- $faults = append $faults (printf "%s is set, but lock.kind is %s, which has no Lease: remove it, or set lock.kind to lease" $value $settings.lock) -}}
    {{- end -}}
  {{- end -}}
{{- else -}}
  {{- if not (regexMatch "^[a-z0-9]([-a-z0-9]*[a-z0-9])?([.][a-z0-9]([-a-z0-9]*[a-z0-9])?)*$" $settings.lease) -}}
    {{- $faults = append $faults (printf "election.name is %q, which is not a valid name for a Lease: set lock.leaseName to a name of lower-case letters, digits, \"-\" and \".\"" $settings.lease) -}}
  {{- end -}}
  {{- if and $config.rbac.locks (gt (len $settings.lease) 210) -}}
    {{- $faults = append $faults "lock.leaseName has more than 210 characters, but the names of the Leases for rbac.locks begin with it: choose a shorter one" -}}
  {{- end -}}
  {{- if not (has $config.election.namespace (list "" $settings.namespace)) -}}
    {{- $faults = append $faults (printf "election.namespace is %q, but with lock.kind lease the lock is in the release's namespace, where the sidecar has its rights: remove election.namespace" $config.election.namespace) -}}
  {{- end -}}
{{- end -}}
{{- $given := list -}}
{{- range $config.sidecar.extraArgs -}}
  {{- $given = append $given (list "sidecar.extraArgs" (toString . | regexFind "^--[^=]*")) -}}
{{- end -}}
{{- range $config.sidecar.extraEnv -}}
  {{- $given = append $given (list "sidecar.extraEnv" .name) -}}
{{- end -}}
{{- range $given -}}
  {{- $flag := index . 1 | trimPrefix "BELLWETHER_" | trimPrefix "--" | lower | replace "_" "-" -}}
  {{- if has $flag (list "lock" "lease-name") -}}
    {{- $faults = append $faults (printf "%s has %s: set lock.kind and lock.leaseName instead, which also give the sidecar the rights for it" (first .) (last .)) -}}
  {{- else if and (not $settings.usesEtcd) (regexMatch "^(lock-key|etcd-.*)$" $flag) -}}
    {{- $faults = append $faults (printf "%s has %s, but lock.kind is %s, which uses no etcd: remove it, or set lock.kind to etcd" (first .) (last .) $settings.lock) -}}
  {{- end -}}
{{- end -}}
{{- toYaml $faults -}}
{{- end }}

{{/* The names of the values that are set and make sense only with etcd. Takes the values. */}}
{{- define "bellwether.etcdValues" -}}
{{- $etcd := .etcd -}}
{{- $set := list -}}
{{- range $value := list
  (list "election.lockKey" .election.lockKey)
  (list "etcd.endpoints" $etcd.endpoints)
  (list "etcd.tls.ca.existingSecret" $etcd.tls.ca.existingSecret)
  (list "etcd.tls.ca.existingConfigMap" $etcd.tls.ca.existingConfigMap)
  (list "etcd.tls.ca.file" $etcd.tls.ca.file)
  (list "etcd.tls.client.existingSecret" $etcd.tls.client.existingSecret)
  (list "etcd.tls.client.certFile" $etcd.tls.client.certFile)
  (list "etcd.tls.client.keyFile" $etcd.tls.client.keyFile)
  (list "etcd.tls.serverName" $etcd.tls.serverName)
  (list "etcd.auth.existingSecret" $etcd.auth.existingSecret)
  (list "etcd.auth.user" $etcd.auth.user)
  (list "etcd.auth.passwordFile" $etcd.auth.passwordFile)
  (list "etcd.trial.persistence.enabled" (dig "trial" "persistence" "enabled" false $etcd))
-}}
  {{- if last $value -}}
    {{- $set = append $set (first $value) -}}
  {{- end -}}
{{- end -}}
{{- toYaml $set -}}
{{- end }}

{{/*
Gives the requests for the lock their own priority in the API server. Without it they share the API server's queues with those of
all other service accounts, and in a busy cluster a renewal can come too late. Empty if it is off or the cluster does not have the
kind.
*/}}
{{- define "bellwether.flowSchema" -}}
{{- include "bellwether.checkArguments" . -}}
{{- $has := include "bellwether.has" (dict "root" .root "kind" "flowcontrol.apiserver.k8s.io/v1/FlowSchema" "since" "1.29") -}}
{{- if and .config.lock.flowSchema.enabled $has -}}
{{- $settings := include "bellwether.settings" . | fromYaml -}}
apiVersion: flowcontrol.apiserver.k8s.io/v1
kind: FlowSchema
metadata:
  name: {{ $settings.name }}.{{ $settings.namespace }}.bellwether.dev
  labels:
    {{- include "bellwether.labels" . | nindent 4 }}
spec:
  # Every API server has this priority level.
  priorityLevelConfiguration: {name: leader-election}
  # The schema for all service accounts has 9000, and the lowest number wins.
  matchingPrecedence: 1000
  distinguisherMethod: {type: ByUser}
  rules:
    - subjects:
        {{- range $settings.accounts }}
        - kind: ServiceAccount
          serviceAccount: {name: {{ quote . }}, namespace: {{ quote $settings.namespace }}}
        {{- end }}
      resourceRules:
        - apiGroups: [coordination.k8s.io]
          resources: [leases]
          {{- if .config.rbac.locks }}
          # Named locks and shards use get, create and delete. Many of those must not fill the queues in which renewals wait.
          verbs: [list, watch, update]
          {{- else }}
          verbs: [get, list, watch, create, update]
          {{- end }}
          namespaces: [{{ quote $settings.namespace }}]
{{- end -}}
{{- end }}
