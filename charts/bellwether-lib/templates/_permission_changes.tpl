{{/*
Helm changes bindings and deletes service accounts at once, but the old pods end later. A leader that has lost its permissions cannot
release its Lease, and neither can its deputy. So this template refuses such an upgrade if the Lease lasts long. Helm can check that only
if it talks to the cluster. `onlyAccount` in the dict says that the calling chart creates no service account besides the library's.
*/}}
{{- define "bellwether.checkPermissionsStay" -}}
{{- if and .root.Release.IsUpgrade (eq (include "bellwether.lockKind" .) "lease") -}}
  {{- $settings := include "bellwether.settings" . | fromYaml -}}
  {{- $bound := list -}}
  {{- /* A forbidden lookup ends the rendering. So the binding is read only if Helm manages it, and the pods only if there is a doubt. */ -}}
  {{- $inDoubt := include "bellwether.longLeaseTtl" (include "bellwether.sidecar" . | fromYaml) -}}
  {{- if .config.rbac.create -}}
    {{- range (lookup "rbac.authorization.k8s.io/v1" "RoleBinding" $settings.namespace (include "bellwether.roleName" .)).subjects -}}
      {{- $bound = append $bound .name -}}
    {{- end -}}
    {{- $inDoubt = not (and (deepEqual $bound $settings.accounts) .config.serviceAccount.create) -}}
  {{- end -}}
  {{- $running := dict -}}
  {{- if $inDoubt -}}
    {{- $running = include "bellwether.accountsWithLongLease" $settings | fromYaml -}}
  {{- end -}}
  {{- range $account, $ttl := $running -}}
    {{- $isCurrent := eq $account $settings.serviceAccount -}}
    {{- /* The library's account is the binding's first subject. Without a binding, an account that no pod uses yet shows a change. */ -}}
    {{- $isReplaced := and (not $isCurrent) (empty $bound | ternary (not (hasKey $running $settings.serviceAccount)) (eq $account (toString (first $bound)))) -}}
    {{- $fate := "" -}}
    {{- if or $isReplaced (and $isCurrent $.onlyAccount (not $.config.serviceAccount.create)) -}}
      {{- $fate = include "bellwether.fateOfAccount" (list $ $account) -}}
    {{- end -}}
    {{- /* A new name for the objects replaces the binding, whose old name is not known here. */ -}}
    {{- $wasBound := or (has $account $bound) (and $.config.rbac.create $fate) -}}
    {{- $isUnbound := and $wasBound (not (has $account $settings.accounts)) -}}
    {{- if or $isUnbound (eq $fate "deleted") -}}
      {{- fail (include "bellwether.permissionsRefusal" (dict "settings" $settings "account" $account "ttl" $ttl "bindsAccounts" $.config.rbac.create "isUnbound" $isUnbound "isDeleted" (eq $fate "deleted"))) -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- end }}

{{/*
The lease TTL of a sidecar's container, if the sidecar can lead and the TTL is above 30 s. A shorter time without a leader is about
what a crash costs by default, and is not worth a refusal.
*/}}
{{- define "bellwether.longLeaseTtl" -}}
{{- $ttl := get (include "bellwether.containerSettings" . | fromYaml) "lease-ttl" -}}
{{- if and (gt (include "bellwether.milliseconds" (dict "text" $ttl "default" 0) | int64) 30000) (not (include "bellwether.neverLeads" .)) -}}
  {{- $ttl -}}
{{- end -}}
{{- end }}

{{/* What a container's variables and flags set, by the names of the flags. */}}
{{- define "bellwether.containerSettings" -}}
{{- include "bellwether.extraSettings" (dict "extraEnv" .env "extraArgs" .args) -}}
{{- end }}

{{/* Not empty if a sidecar's container only observes. */}}
{{- define "bellwether.neverLeads" -}}
{{- if or (eq (dig "never-lead" "false" (include "bellwether.flags" .args | fromYaml)) "") (eq (get (include "bellwether.containerSettings" . | fromYaml) "never-lead") "true") -}}
true
{{- end -}}
{{- end }}

{{/* The service accounts of the pods that can hold the Lease for long, each with the TTL. Takes the settings. */}}
{{- define "bellwether.accountsWithLongLease" -}}
{{- $accounts := dict -}}
{{- range $pod := (lookup "v1" "Pod" .namespace "").items -}}
  {{- range concat $pod.spec.containers ($pod.spec.initContainers | default list) -}}
    {{- if and (has (printf "--lease-name=%s" $.lease) (.args | default list)) (not (has $pod.status.phase (list "Succeeded" "Failed"))) -}}
      {{- with include "bellwether.longLeaseTtl" . -}}
        {{- $_ := set $accounts $pod.spec.serviceAccountName . -}}
      {{- end -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- toYaml $accounts -}}
{{- end }}

{{/*
What Helm does with a service account that the chart stops rendering: `deleted` or `kept`. Empty if the account belongs to another
release, to another chart of this release, or to none. Takes a list of the arguments and the account's name.
*/}}
{{- define "bellwether.fateOfAccount" -}}
{{- $root := (first .).root -}}
{{- $account := lookup "v1" "ServiceAccount" $root.Release.Namespace (last .) -}}
{{- $annotations := dig "metadata" "annotations" dict $account -}}
{{- $version := "-v?[0-9]+[.].*" -}}
{{- $chart := regexReplaceAll $version (get (include "bellwether.labels" (first .) | fromYaml) "helm.sh/chart") "" -}}
{{- $owner := regexReplaceAll $version (dig "metadata" "labels" "helm.sh/chart" "" $account) "" -}}
{{- /* An account from the calling chart's own templates may have no such label. */ -}}
{{- $ofThisChart := or (eq $owner $chart) (not (or $owner (first .).onlyAccount)) -}}
{{- if and $ofThisChart (eq (get $annotations "meta.helm.sh/release-name") $root.Release.Name) -}}
  {{- eq (get $annotations "helm.sh/resource-policy") "keep" | ternary "kept" "deleted" -}}
{{- end -}}
{{- end }}

{{- define "bellwether.permissionsRefusal" }}

This upgrade would {{ .isDeleted | ternary "delete" "take the permissions from" }} the service account {{ .account }}, which running pods use.
Their leader could not release the Lease {{ .settings.lease }}, so no replica would lead for up to {{ .ttl }}.
The accounts follow serviceAccount.name (by default the release's full name), serviceAccount.create and rbac.serviceAccounts.
Either scale to 0 and wait until those pods are gone before you upgrade, or let them keep their permissions:
{{- if .isDeleted }}
  * Tell Helm to keep the account:
      kubectl -n {{ .settings.namespace }} annotate serviceaccount {{ .account }} helm.sh/resource-policy=keep
{{- end }}
{{- if .isUnbound }}
  * Repeat this upgrade with {{ .account }} in the list rbac.serviceAccounts.
  * When those pods are gone, upgrade again without that entry.
{{- else }}
  * Repeat this upgrade.{{ if not .bindsAccounts }} With rbac.create false, first bind the account to a Role of your own.{{ end }}
{{- end }}
{{- if and .isDeleted (ne .account .settings.serviceAccount) }}
  * When nothing uses the account any more, delete it:
      kubectl -n {{ .settings.namespace }} delete serviceaccount {{ .account }}
{{- end }}
{{ end }}
