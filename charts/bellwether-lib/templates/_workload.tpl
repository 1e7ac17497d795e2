{{/*
A chart's own workload with the sidecar added, followed by the library's objects and its test. The key `workload` has the workload's
manifest as text. If the chart has turned its workload off, so that the text is empty, the result is empty too.
*/}}
{{- define "bellwether.workload" -}}
{{- with $workload := include "bellwether.parsedWorkload" . | fromYaml -}}
{{- $arguments := set (include "bellwether.workloadArguments" (list $ $workload) | fromYaml) "root" $.root -}}
{{- $pod := $workload.spec.template -}}
{{- include "bellwether.failOn" (include "bellwether.workloadFaults" (list $arguments $workload) | fromYamlArray) -}}
{{- $live := dict -}}
{{- /* The upgrade may also change the workload's kind. */ -}}
{{- range $.root.Release.IsUpgrade | ternary (list (list .apiVersion .kind) (list "apps/v1" "Deployment") (list "apps/v1" "StatefulSet")) list -}}
  {{- if not ($live.spec).template -}}
    {{- $live = lookup (first .) (last .) $.root.Release.Namespace (toString $workload.metadata.name) -}}
  {{- end -}}
{{- end -}}
{{- if ($live.spec).template -}}
  {{- include "bellwether.checkLockStays" (list $arguments (include "bellwether.installedWorkload" $live | fromYaml) $workload.spec.replicas) -}}
{{- end -}}
{{- range $field := list "labels" "annotations" -}}
  {{- with include (printf "bellwether.pod%s" (title $field)) $arguments | fromYaml -}}
    {{- $_ := set $pod.metadata $field (merge . (get $pod.metadata $field | default dict)) -}}
  {{- end -}}
{{- end -}}
{{- with include "bellwether.withEvictableBinary" (list $arguments ($pod.metadata.annotations | default dict)) | fromYaml -}}
  {{- $_ := set $pod.metadata "annotations" . -}}
{{- end -}}
{{- $test := include "bellwether.test" (set (omit $arguments "pod") "pod" $pod) -}}
{{- $_ := set $pod "spec" (include "bellwether.extendedPodSpec" (list $arguments $pod.spec) | fromYaml) }}
{{ toYaml $workload }}
{{- include "bellwether.objects" $arguments }}
{{- with $test }}
---
{{ . }}
{{- end }}
{{ end -}}
{{- end }}

{{/* For the NOTES.txt of a chart that uses `bellwether.workload`. Takes the same dict. */}}
{{- define "bellwether.workloadWarnings" -}}
{{- with include "bellwether.parsedWorkload" . | fromYaml -}}
  {{- $arguments := set (include "bellwether.workloadArguments" (list $ .) | fromYaml) "root" $.root -}}
  {{- $settings := include "bellwether.settings" $arguments | fromYaml -}}
  {{- $pod := .spec.template.spec -}}
  {{- include "bellwether.warnings" $arguments -}}
  {{- if ne (coalesce $pod.serviceAccountName $pod.serviceAccount "default" | toString) $settings.serviceAccount }}

NOTE: the pods use the service account {{ $settings.serviceAccount }}, so they lack the pull secrets, permissions and cloud identity of the account default.
  If your application needs those, give them to an account of its own, and set that as the pod's serviceAccountName.
  {{- end -}}
  {{- if and $settings.hasToken (not $settings.wraps) (not (hasKey $pod "automountServiceAccountToken")) }}

NOTE: only the sidecar has a token for the Kubernetes API. If your application calls that API, set automountServiceAccountToken: true in the pod.
  {{- end -}}
{{- end -}}
{{- end }}

{{/* The only object in the text of `workload`, or nothing. fromYaml alone would silently drop every object after the first. */}}
{{- define "bellwether.parsedWorkload" -}}
{{- include "bellwether.checkArguments" . -}}
{{- if not (kindIs "string" .workload) -}}
  {{- fail "bellwether-lib: pass the manifest of your workload as text, as in: \"workload\" (include \"web.deployment\" .)" -}}
{{- end -}}
{{- $objects := list -}}
{{- range regexSplit "(?m)^---" (printf "%s\n" .workload) -1 -}}
  {{- with fromYaml . -}}
    {{- with .Error }}{{ fail (printf "bellwether-lib: \"workload\" is not valid YAML: %s" .) }}{{ end -}}
    {{- $objects = append $objects . -}}
  {{- end -}}
{{- end -}}
{{- if gt (len $objects) 1 -}}
  {{- fail (printf "bellwether-lib: \"workload\" has %d objects: pass only the Deployment or StatefulSet, and move the others to another file" (len $objects)) -}}
{{- end -}}
{{- with first $objects -}}
  {{- if not (and (.metadata).name ((.spec).template).metadata (((.spec).template).spec).containers) -}}
    {{- fail (printf "bellwether-lib: \"workload\" is a %v without a name or a pod template: pass a whole Deployment or StatefulSet" .kind) -}}
  {{- end -}}
  {{- toYaml . -}}
{{- end -}}
{{- end }}

{{/*
The arguments for the other templates, without the root, completed from the workload. A pod keeps its own service account, on which its
cloud identity may depend. Takes a list of the caller's arguments and the workload.
*/}}
{{- define "bellwether.workloadArguments" -}}
{{- $arguments := omit (first .) "root" "workload" | deepCopy -}}
{{- $workload := last . -}}
{{- $pod := $workload.spec.template.spec -}}
{{- $account := $arguments.config.serviceAccount -}}
{{- $own := coalesce $pod.serviceAccountName $pod.serviceAccount "default" | toString -}}
{{- if and (ne $own "default") (ne $own ($account.name | default "")) -}}
  {{- if or $account.name $account.annotations -}}
    {{- include "bellwether.failOn" (list (printf "Bellwether's serviceAccount.name or serviceAccount.annotations is set, but the pod has its own service account %q: remove these values, or the pod's serviceAccountName" $own)) -}}
  {{- end -}}
  {{- $_ := set (set $account "name" $own) "create" false -}}
{{- end -}}
{{- include "bellwether.completeServicePorts" (list $arguments.config $pod.containers) -}}
{{- /* A pod without a grace period has 30 s. */ -}}
{{- merge $arguments (dict
  "name" (toString $workload.metadata.name)
  "workloadName" (toString $workload.metadata.name)
  "withoutPods" (eq (toString $workload.spec.replicas) "0")
  "replicas" $workload.spec.replicas
  "selector" $workload.spec.selector
  "podContainers" $pod.containers
  "podGraceSeconds" ($pod.terminationGracePeriodSeconds | default 30)
  "hostNetwork" (not (empty $pod.hostNetwork))
  "runAsRoot" (eq (toString ($pod.securityContext).runAsUser) "0")
) | toYaml -}}
{{- end }}

{{/* What the workload has that the sidecar needs for itself. Takes a list of the arguments and the workload. */}}
{{- define "bellwether.workloadFaults" -}}
{{- $arguments := first . -}}
{{- $settings := include "bellwether.settings" $arguments | fromYaml -}}
{{- $pod := (last .).spec.template -}}
{{- $faults := list -}}
{{- $namespace := (last .).metadata.namespace | default $settings.namespace | toString -}}
{{- if ne $namespace $settings.namespace -}}
  {{- $faults = append $faults (printf "the workload is in the namespace %q, but the sidecar gets its permissions in the release's namespace %q: install the release in the workload's namespace" $namespace $settings.namespace) -}}
{{- end -}}
{{- range $field, $setting := dict "labels" "election.name" "annotations" "metrics.scrapeAnnotations" -}}
  {{- $own := get $pod.metadata $field | default dict -}}
  {{- range $key, $value := include (printf "bellwether.pod%s" (title $field)) $arguments | fromYaml -}}
    {{- if and (hasKey $own $key) (ne (toString (get $own $key)) $value) -}}
      {{- $faults = append $faults (printf "the pod's %s have %s: %v, but the sidecar needs %q there: remove that key, or change Bellwether's %s" $field $key (get $own $key) $value $setting) -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- $ports := dict
  "http.listen" $settings.apiPorts
  "telemetry.port" (list $arguments.config.telemetry.port)
  "heartbeat.port" (list (int $settings.deputy.port))
  "leaderPort.port" (list (int $settings.leaderPort.port))
-}}
{{- $portNames := list -}}
{{- range (include "bellwether.sidecar" $arguments | fromYaml).ports }}{{ $portNames = append $portNames .name }}{{ end -}}
{{- range $container := concat ($pod.spec.initContainers | default list) $pod.spec.containers -}}
  {{- if eq (toString .name) $arguments.config.sidecar.name -}}
    {{- $faults = append $faults (printf "the pod already has a container named %q: remove it if it is the sidecar, or else change Bellwether's sidecar.name" .name) -}}
  {{- end -}}
  {{- range $port := .ports -}}
    {{- if has .name $portNames -}}
      {{- $faults = append $faults (printf "the container %q has a port named %q, and so does the sidecar: rename your port" $container.name .name) -}}
    {{- end -}}
    {{- range $setting, $numbers := $ports -}}
      {{- if and (has (toString $port.containerPort) (toStrings $numbers)) (eq ($port.protocol | default "TCP") "TCP") -}}
        {{- $faults = append $faults (printf "the container %q uses port %v, and so does the sidecar: change Bellwether's %s" $container.name $port.containerPort $setting) -}}
      {{- end -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- toYaml $faults -}}
{{- end }}

{{/* A pod's spec with the sidecar's parts after its own. Takes a list of the arguments and the spec. */}}
{{- define "bellwether.extendedPodSpec" -}}
{{- $arguments := first . -}}
{{- /* `serviceAccount` is the deprecated name of `serviceAccountName`. */ -}}
{{- $spec := omit (last .) "serviceAccount" -}}
{{- $settings := include "bellwether.settings" $arguments | fromYaml -}}
{{- $_ := set $spec "containers" (include "bellwether.wrappedContainers" (list $arguments $spec.containers) | fromYamlArray) -}}
{{- $lists := dict "initContainers" "initContainers" "containers" "containers" "volumes" "volumes" "imagePullSecrets" "pullSecrets" -}}
{{- range $field, $template := $lists -}}
  {{- with include (printf "bellwether.%s" $template) $arguments | fromYamlArray -}}
    {{- $_ := set $spec $field (concat (get $spec $field | default list) . | uniq) -}}
  {{- end -}}
{{- end -}}
{{- $_ := set $spec "affinity" (include "bellwether.affinity" (set (omit $arguments "affinity") "affinity" $spec.affinity) | fromYaml) -}}
{{- $_ := set $spec "serviceAccountName" $settings.serviceAccount -}}
{{- /* The account's token has the sidecar's permissions, so the application gets it only if the pod asks for it. */ -}}
{{- if and $settings.hasToken (not $spec.automountServiceAccountToken) -}}
  {{- $_ := set $spec "automountServiceAccountToken" false -}}
{{- end -}}
{{- $_ := set $spec "terminationGracePeriodSeconds" (max $settings.graceSeconds $arguments.podGraceSeconds) -}}
{{- toYaml $spec -}}
{{- end }}
