{{/* Refuses an upgrade that would give two leaders. Takes the library's arguments. */}}
{{- define "bellwether.app.checkUpgrade" -}}
{{- if .root.Release.IsUpgrade -}}
  {{- include "bellwether.checkLockStays" (list . (include "bellwether.app.installed" .root | fromYaml) .config.replicas) -}}
{{- end -}}
{{- end }}

{{/*
This release as it is in the cluster, even under another name, in the form of `bellwether.installedWorkload`. A release without a workload
has its `sidecar` and `selector` in its ConfigMap. `admitted` is the pods' spec, unless the workload has failed to create such a pod. Takes
the root.
*/}}
{{- define "bellwether.app.installed" -}}
{{- $name := include "bellwether.app.fullname" . -}}
{{- $places := list (list "apps/v1" "Deployment" $name) (list "apps/v1" "StatefulSet" $name) (list "v1" "ConfigMap" (include "bellwether.app.podPartsName" .)) -}}
{{- $chart := printf "^%s-[0-9]+[.]" (regexQuoteMeta .Chart.Name) -}}
{{- $found := dict -}}
{{- /* Not every user who installs may read every kind, or list it. So the expected kind comes first, and lists come last. */ -}}
{{- $places = prepend $places (index $places (get (dict "Deployment" 0 "StatefulSet" 1 "None" 2) .Values.workload.kind)) | uniq -}}
{{- range $byName := list true false -}}
  {{- range $places -}}
    {{- if not $found -}}
      {{- $answer := lookup (index . 0) (index . 1) $.Release.Namespace ($byName | ternary (index . 2) "") -}}
      {{- range $byName | ternary (compact (list $answer)) $answer.items -}}
        {{- $labels := .metadata.labels | default dict -}}
        {{- $ours := eq (get (.metadata.annotations | default dict) "meta.helm.sh/release-name") $.Release.Name -}}
        {{- /* The chart can be in a release twice, under two aliases. Without a workload, another party's can have the same name. */ -}}
        {{- if and (or $byName (and $ours (regexMatch $chart (get $labels "helm.sh/chart")))) (has (get $labels "app.kubernetes.io/component") (list "replica" "pod-parts")) -}}
          {{- $found = . -}}
        {{- end -}}
      {{- end -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- with $found -}}
  {{- if eq .kind "ConfigMap" -}}
    {{- $pod := get .data "pod.yaml" | fromYaml -}}
    {{- dict "selector" $pod.metadata.labels "sidecar" (include "bellwether.sidecarOf" $pod | fromYaml) | toYaml -}}
  {{- else -}}
    {{- $installed := include "bellwether.installedWorkload" . | fromYaml -}}
    {{- if or .status.updatedReplicas (not .spec.replicas) -}}
      {{- $_ := set $installed "admitted" .spec.template.spec -}}
    {{- end -}}
    {{- toYaml $installed -}}
  {{- end -}}
{{- end -}}
{{- end }}
