{{/*
For NOTES.txt: what a deputy needs, each wide right that no policy limits, and a name of the Lease that no policy can protect. May be empty.
*/}}
{{- define "bellwether.warnings" -}}
{{- $settings := include "bellwether.settings" . | fromYaml -}}
{{- include "bellwether.execNotes" (list . $settings) -}}
{{- include "bellwether.deputyNotes" $settings -}}
{{- include "bellwether.rolloutGateNotes" (list .config $settings) -}}
{{- $withLabel := dict "config" (set (omit .config "label") "label" (dict "enabled" true)) -}}
{{- if ne (include "bellwether.appHealthTarget" .) (include "bellwether.appHealthTarget" $withLabel) }}

WARNING: label.enabled is false, so the sidecar has no API token and does not check your application. A crashing replica can stay the leader.
  To keep the check, with a Role that can only read pods, set appHealth.target to "pod?prefer-ready=true". A URL to probe needs no Role.
  To accept this and hide the warning, set appHealth.target to "".
{{- end -}}
{{- $rights := list -}}
{{- if $settings.labelled -}}
  {{- $rights = append $rights "patch every pod, and so replace its image (label.enabled)" -}}
{{- end -}}
{{- if eq $settings.lock "lease" -}}
  {{- $rights = append $rights "create any Lease, and so block an election that has not started yet (lock.kind)" -}}
  {{- if or .config.rbac.jobs .config.rbac.locks -}}
    {{- $rights = append $rights (printf "change every Lease, and so give another election two leaders (rbac.%s)" (empty .config.rbac.jobs | ternary "locks" "jobs")) -}}
  {{- end -}}
  {{- if .config.rbac.locks -}}
    {{- $rights = append $rights "delete every Lease, and so give a named lock two holders (rbac.locks)" -}}
  {{- end -}}
{{- end -}}
{{- $accounts := $settings.accounts -}}
{{- $cause := "admissionPolicy.enabled is false" -}}
{{- $fix := "Ask a cluster administrator to add the admission policies" -}}
{{- if include "bellwether.hasPolicies" . -}}
  {{- $accounts = slice $settings.accounts (len $settings.limitedAccounts) -}}
  {{- $cause = "admissionPolicy.allAccounts is false" -}}
  {{- $fix = "Set admissionPolicy.allAccounts to true, unless your application itself changes pods or Leases" -}}
{{- else if .config.admissionPolicy.enabled -}}
  {{- $cause = "this cluster has no ValidatingAdmissionPolicy" -}}
  {{- $fix = "Upgrade this release on Kubernetes 1.30 or later" -}}
{{- end -}}
{{- if and $rights $accounts }}

WARNING: {{ $cause }}, so no admission policy limits the service account {{ join " or " $accounts }}.
  In the namespace {{ $settings.namespace }}, a stolen token can:
{{- range $rights }}
  * {{ . }}
{{- end }}
  {{ $fix }}.
  Alternatively, give the application a namespace of its own.
  See "Without the policies" in docs/kubernetes-rights.md.
{{- end }}
{{- /* The hook's account may delete Leases also without rbac.locks, and it stays between the upgrades. */ -}}
{{- if and .hook (eq $settings.lock "lease") (not (include "bellwether.hasPolicies" .)) }}

WARNING: {{ $cause }}, so no policy limits the hook's account {{ include "bellwether.hookName" . }}. In the namespace {{ $settings.namespace }},
  its token can create, change and delete every Lease, and so give another election two leaders. The account remains after the hook has run.
  {{ $fix }}.
  Alternatively, give the application a namespace of its own.
{{- end }}
{{- if and (eq $settings.lock "lease") (regexMatch "[.](once[.][^.]+([.][0-9a-f]+)?|lock[.][0-9a-f]{32}[.][0-9]+|session[.][0-9a-f]{16})$" $settings.lease) }}

WARNING: the Lease's name {{ $settings.lease }} looks like the names that another election uses for its jobs, named locks or sessions.
  If that election runs in this namespace, whichever election creates the Lease first blocks the other.
  Choose a lock.leaseName without dots: see "Change it later" in docs/kubernetes.md.
{{- end }}
{{- end }}
