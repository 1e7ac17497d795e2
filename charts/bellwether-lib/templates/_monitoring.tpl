{{/*
The alerts. The object's name has a suffix, because an application's own PrometheusRule usually has the application's name. Optional keys:
  objectName    another name for the object
  workloadName  the name of the Deployment or StatefulSet, if it is not `name`
  withoutPods   true if the election is meant to have no pods
*/}}
{{- define "bellwether.prometheusRule" -}}
{{- include "bellwether.checkArguments" . -}}
{{- $values := .config.metrics.prometheusRule -}}
{{- if $values.enabled -}}
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  {{- include "bellwether.monitoringMetadata" (list . $values "bellwether") | nindent 2 }}
spec:
  groups:
    {{- include "bellwether.ruleGroups" . | nindent 4 }}
{{- end -}}
{{- end }}

{{/* The ConfigMap with the dashboard. The optional key `objectName` gives it another name. */}}
{{- define "bellwether.dashboard" -}}
{{- include "bellwether.checkArguments" . -}}
{{- $values := .config.metrics.dashboard -}}
{{- if $values.enabled -}}
# The dashboard shows every election of a Prometheus: its variables select one. So enable it in only one release per Grafana.
apiVersion: v1
kind: ConfigMap
metadata:
  {{- include "bellwether.monitoringMetadata" (list . $values "bellwether-dashboard") | nindent 2 }}
data:
  bellwether.json: |-
    {{- include "bellwether.dashboardFile" . | nindent 4 }}
{{- end -}}
{{- end }}

{{/* Takes a list of the arguments, the object's values, and the suffix of its name. */}}
{{- define "bellwether.monitoringMetadata" -}}
{{- $arguments := first . -}}
{{- $values := index . 1 -}}
name: {{ $arguments.objectName | default (printf "%s-%s" (include "bellwether.name" $arguments) (last .)) | quote }}
namespace: {{ $arguments.root.Release.Namespace | quote }}
labels:
  {{- merge (dict) ($values.labels | default dict) (include "bellwether.labels" $arguments | fromYaml) | toYaml | nindent 2 }}
{{- with $values.annotations }}
annotations:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}

{{/*
The rules file, limited to the elections of metrics.prometheusRule.scope. Each selector for a sidecar's metric has election!="", and each
other selector has namespace!="". The Prometheus Operator names a scrape job after the namespace and the name of its PodMonitor.
*/}}
{{- define "bellwether.scopedRules" -}}
{{- $settings := include "bellwether.settings" . | fromYaml -}}
{{- $scope := .config.metrics.prometheusRule.scope -}}
{{- $rules := include "bellwether.rulesFile" . -}}
{{- if ne $scope "all" -}}
  {{- $namespace := printf "namespace=%q" $settings.namespace -}}
  {{- $rules = $rules | replace `namespace!=""` $namespace | replace `election!=""` (printf `%s,election!=""` $namespace) -}}
{{- end -}}
{{- if eq $scope "election" -}}
  {{- $rules = replace `election!=""` (printf "election=%q" $settings.election) $rules -}}
  {{- $rules = replace `job!=""` (printf `job="%s/%s"` $settings.namespace $settings.election) $rules -}}
{{- end -}}
{{- $rules -}}
{{- end }}

{{- define "bellwether.ruleGroups" -}}
{{- $settings := include "bellwether.settings" . | fromYaml -}}
{{- $values := .config.metrics.prometheusRule -}}
{{- $groups := (include "bellwether.scopedRules" . | fromYaml).groups | required "bellwether-lib: the alert rules are not valid YAML" -}}
{{- $disabled := $values.disabled | default list -}}
{{- $known := list -}}
{{- range $group := $groups -}}
  {{- $kept := list -}}
  {{- range $rule := $group.rules -}}
    {{- if $rule.alert -}}
      {{- $known = append $known $rule.alert -}}
      {{- $runbook := printf "%s%s.md" ($values.runbookUrlPrefix | default "docs/runbooks/") $rule.alert -}}
      {{- $_ := set $rule.annotations "runbook_url" $runbook -}}
      {{- /* The labels from the values take precedence, so that a user can change the severity of all alerts. */ -}}
      {{- $_ := set $rule "labels" (merge (dict) ($values.alertLabels | default dict) $rule.labels) -}}
    {{- end -}}
    {{- if not (has $rule.alert $disabled) -}}
      {{- $kept = append $kept $rule -}}
    {{- end -}}
  {{- end -}}
  {{- $_ := set $group "rules" $kept -}}
{{- end -}}
{{- range $disabled -}}
  {{- if not (has . $known) -}}
    {{- fail (printf "metrics.prometheusRule.disabled has %q, which is not an alert. The alerts are %s" . (join ", " $known)) -}}
  {{- end -}}
{{- end -}}
{{- /* Without this series, Prometheus cannot know of an election whose pods it has never discovered. */ -}}
{{- if not (or .withoutPods (has "BellwetherNotScraped" $disabled)) -}}
  {{- $labels := dict "namespace" $settings.namespace "election" $settings.election "workload" (.workloadName | default $settings.name) -}}
  {{- $expected := dict "record" "bellwether:election_expected:info" "expr" "vector(1)" "labels" $labels -}}
  {{- $_ := set (first $groups) "rules" (prepend (first $groups).rules $expected) -}}
{{- end -}}
{{- toYaml $groups -}}
{{- end }}
