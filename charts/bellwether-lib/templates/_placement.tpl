{{/*
The pod's `affinity`: the one in the dict's key `affinity`, and a preference for different nodes. `podAntiAffinity: null` turns that off.

It is no spread constraint, because a pod with one loses the scheduler's default spread over zones. It has no `matchLabelKeys`, because
the API server merges those into the selector, and then refuses a copy of the pod.
*/}}
{{- define "bellwether.affinity" -}}
{{- $settings := include "bellwether.settings" . | fromYaml -}}
{{- $affinity := deepCopy (.affinity | default dict) -}}
{{- $apart := dig "podAntiAffinity" dict $affinity -}}
{{- if kindIs "map" $apart -}}
  {{- $field := "preferredDuringSchedulingIgnoredDuringExecution" -}}
  {{- $pods := dict "matchLabels" (dict $settings.electionKey $settings.election) -}}
  {{- $term := dict "weight" 100 "podAffinityTerm" (dict "topologyKey" "kubernetes.io/hostname" "labelSelector" $pods) -}}
  {{- $_ := set $affinity "podAntiAffinity" (set $apart $field (append (get $apart $field | default list) $term)) -}}
{{- end -}}
{{- toYaml $affinity -}}
{{- end }}

{{/* An item for a pod that has `topologySpreadConstraints` anyway. It keeps the leader and its deputy apart, and is empty unless a failover time is set. */}}
{{- define "bellwether.nodeSpread" -}}
{{- $settings := include "bellwether.settings" . | fromYaml -}}
{{- if $settings.deputy.port -}}
- maxSkew: 1
  topologyKey: kubernetes.io/hostname
  whenUnsatisfiable: ScheduleAnyway
  labelSelector:
    matchLabels:
      {{ quote $settings.electionKey }}: {{ quote $settings.election }}
{{- end -}}
{{- end }}

{{/* The budget covers the pods of the dict's `selector`, or else those of the election. Empty if it is off. */}}
{{- define "bellwether.podDisruptionBudget" -}}
{{- include "bellwether.checkArguments" . -}}
{{- $budget := .config.podDisruptionBudget -}}
{{- if $budget.enabled -}}
{{- $settings := include "bellwether.settings" . | fromYaml -}}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $settings.name | quote }}
  namespace: {{ $settings.namespace | quote }}
  labels:
    {{- include "bellwether.labels" . | nindent 4 }}
spec:
  {{- if toString $budget.minAvailable }}
  minAvailable: {{ $budget.minAvailable }}
  {{- else }}
  maxUnavailable: {{ $budget.maxUnavailable }}
  {{- end }}
  {{- if semverCompare ">=1.27-0" .root.Capabilities.KubeVersion.Version }}
  # A pod that is not healthy does not block a drain.
  unhealthyPodEvictionPolicy: AlwaysAllow
  {{- end }}
  selector:
    {{- .selector | default (dict "matchLabels" (dict $settings.electionKey $settings.election)) | toYaml | nindent 4 }}
{{- end -}}
{{- end }}

{{/* A budget that allows no eviction. The dict's `replicas` is their number, if the caller knows it. */}}
{{- define "bellwether.budgetFaults" -}}
{{- $budget := (first .).config.podDisruptionBudget -}}
{{- $faults := list -}}
{{- /* If both are set, minAvailable counts, as in the budget itself. Kubernetes rounds a percentage up: 75% of 3 is 3. */ -}}
{{- $replicas := int (first .).replicas -}}
{{- $least := toString $budget.minAvailable -}}
{{- if and $budget.enabled $least -}}
  {{- $needed := int (trimSuffix "%" $least) -}}
  {{- if hasSuffix "%" $least -}}
    {{- $needed = div (add (mul $needed $replicas) 99) 100 | int -}}
  {{- end -}}
  {{- if and $replicas (ge $needed $replicas) -}}
    {{- $faults = append $faults (printf "podDisruptionBudget.minAvailable is %s of %d replicas, so no node could be drained: use a lower number, or set podDisruptionBudget.enabled to false" $least $replicas) -}}
  {{- end -}}
{{- else if and $budget.enabled (has (toString $budget.maxUnavailable) (list "0" "0%")) -}}
  {{- $faults = append $faults "podDisruptionBudget.maxUnavailable is 0, so no node could be drained: use 1, or set podDisruptionBudget.enabled to false" -}}
{{- end -}}
{{- toYaml $faults -}}
{{- end }}
