{{/*
For a Job that Helm runs as a hook, and that takes a named lock. Before an install the release's account does not exist, and before an
upgrade it has the old rights. So the Job gets its own account.
*/}}

{{/* No release has a dot in its name, so Helm never takes a neighbour's object for an old hook and deletes it. */}}
{{- define "bellwether.hookName" -}}
{{- include "bellwether.name" . }}.hook
{{- end }}

{{/* The account, and with a Lease its rights and their policy. `hook` in the dict names other hooks than pre-install and pre-upgrade. */}}
{{- define "bellwether.hookObjects" -}}
{{- $settings := include "bellwether.settings" . | fromYaml -}}
{{- $name := include "bellwether.hookName" . -}}
{{- $config := deepCopy .config -}}
{{- $_ := set $config "serviceAccount" (dict "create" true "name" $name "annotations" .config.serviceAccount.annotations) -}}
{{- $objects := list (include "bellwether.serviceAccount" (set (omit . "config") "config" $config) | fromYaml) -}}
{{- if and (eq $settings.lock "lease") .config.rbac.create -}}
  {{- $role := include "bellwether.role" . | fromYaml -}}
  {{- $_ := set $role "rules" (include "bellwether.locksRule" . | fromYamlArray) -}}
  {{- $binding := include "bellwether.roleBinding" . | fromYaml -}}
  {{- $_ := set $binding "subjects" (list (dict "kind" "ServiceAccount" "name" $name "namespace" $settings.namespace)) -}}
  {{- range list $role.metadata $binding.metadata $binding.roleRef -}}
    {{- $_ := set . "name" $name -}}
  {{- end -}}
  {{- $objects = concat $objects (list $role $binding) -}}
{{- end -}}
{{- if and (eq $settings.lock "lease") (include "bellwether.hasPolicies" .) -}}
  {{- $limited := merge (dict "name" $name "limitedAccounts" (list $name)) $settings -}}
  {{- range include "bellwether.leasePolicy" (list . $limited) | splitList "\n---\n" -}}
    {{- $objects = append $objects (fromYaml .) -}}
  {{- end -}}
{{- end -}}
{{- /* `warnings` takes "hook" true, and a chart may give both the same dict. Helm would leave out the objects of a hook "true". */ -}}
{{- $hooks := kindIs "string" .hook | ternary .hook "" | default "pre-install,pre-upgrade" -}}
{{- range $objects -}}
  {{- /*
  The policy comes before the rights, and both before a Job without a weight. The objects stay: with `hook-succeeded`, Helm would also
  delete them at its timeout, and the migration would lose its lock midway.
  */ -}}
  {{- $annotations := dict
    "helm.sh/hook" $hooks
    "helm.sh/hook-weight" (hasPrefix "Validating" .kind | ternary "-20" "-10")
    "helm.sh/hook-delete-policy" "before-hook-creation"
  -}}
  {{- $_ := set .metadata "annotations" (merge $annotations (.metadata.annotations | default dict)) }}
---
{{ toYaml . }}
{{- end -}}
{{- end }}

{{/* Fields of the spec of the Job's pod. */}}
{{- define "bellwether.hookPodSpec" -}}
{{- include "bellwether.checkArguments" . -}}
serviceAccountName: {{ include "bellwether.hookName" . | quote }}
automountServiceAccountToken: {{ eq (include "bellwether.lockKind" .) "lease" }}
# A Service with the name "bellwether" would add variables that look like settings.
enableServiceLinks: false
{{- with include "bellwether.pullSecrets" . | fromYamlArray }}
imagePullSecrets:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}

{{/* The variables with which `bellwether lock --from store` uses the same locks as the sidecars. */}}
{{- define "bellwether.lockEnv" -}}
{{- $settings := include "bellwether.settings" . | fromYaml -}}
{{- include "bellwether.failOn" (include "bellwether.hookFaults" (list . $settings) | fromYamlArray) -}}
{{ include "bellwether.etcdEnv" (list . $settings) }}
- name: BELLWETHER_LOCK
  value: {{ $settings.lock }}
{{- if eq $settings.lock "lease" }}
- name: BELLWETHER_LEASE_NAME
  value: {{ quote $settings.lease }}
{{- end }}
{{- with int64 .config.election.epoch }}
# The store learns of a higher epoch only from the new sidecars, which start later.
- name: BELLWETHER_EPOCH
  value: {{ quote . }}
{{- end }}
{{- end }}

{{/*
The sidecar's own flags and variables that choose the lock. A hook without them would take another lock than the replicas. They are
not passed on, because the migration would follow psql's variables too. Takes a list of the arguments and the settings.
*/}}
{{- define "bellwether.hookFaults" -}}
{{- $sidecar := (first .).config.sidecar -}}
{{- $values := dict
  "election" "election.name"
  "namespace" "election.namespace"
  "lock-key" "election.lockKey"
  "epoch" "election.epoch"
  "etcd-endpoints" "etcd.endpoints"
  "postgres-url" "postgres.url"
-}}
{{- $given := dict -}}
{{- range $flag, $_ := include "bellwether.flags" $sidecar.extraArgs | fromYaml -}}
  {{- $_ := set $given (printf "sidecar.extraArgs has --%s" $flag) (get $values $flag) -}}
{{- end -}}
{{- range $sidecar.extraEnv -}}
  {{- $value := "" -}}
  {{- if hasPrefix "BELLWETHER_" .name -}}
    {{- $value = get $values (trimPrefix "BELLWETHER_" .name | lower | replace "_" "-") -}}
  {{- else if and (eq (last $).lock "postgres") (regexMatch "^PG(HOST|HOSTADDR|PORT|DATABASE|USER|OPTIONS)$" .name) -}}
    {{- $value = "PostgreSQL's URL" -}}
  {{- end -}}
  {{- $_ := set $given (printf "sidecar.extraEnv has %s" .name) $value -}}
{{- end -}}
{{- $faults := list -}}
{{- range $what, $value := $given -}}
  {{- if $value -}}
    {{- $faults = append $faults (printf "%s, which the hook does not get, so it could take another lock than the replicas: move it to %s" $what $value) -}}
  {{- end -}}
{{- end -}}
{{- toYaml $faults -}}
{{- end }}
