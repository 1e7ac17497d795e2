{{/*
A container's own security context replaces containerSecurityContext, so it may lack what the restricted Pod Security Standard requires.
Adding those fields everywhere would break images that use `sudo` or file capabilities. A namespace that enforces the standard runs no
such pod, so by default the chart adds the fields only there.
*/}}

{{/*
The fields of containerSecurityContext that the standard requires and a container lacks. There are none for a container that asks for
something that the standard forbids. Takes a list of the root and the container.
*/}}
{{- define "bellwether.app.missingRestrictions" -}}
{{- $defaults := (first .).Values.containerSecurityContext -}}
{{- $own := (last .).securityContext | default dict -}}
{{- $capabilities := $own.capabilities | default dict -}}
{{- $asRoot := or (eq (toString $own.runAsUser) "0") (eq (toString $own.runAsNonRoot) "false") -}}
{{- $wantsMore := or $asRoot $own.privileged $own.allowPrivilegeEscalation (without ($capabilities.add | default list) "NET_BIND_SERVICE") -}}
{{- $missing := dict -}}
{{- if and (eq (include "bellwether.app.restricted" (first .)) "true") (hasKey (last .) "securityContext") (not $wantsMore) -}}
  {{- if not (hasKey $own "allowPrivilegeEscalation") -}}
    {{- $missing = pick $defaults "allowPrivilegeEscalation" -}}
  {{- end -}}
  {{- $drop := pick ($defaults.capabilities | default dict) "drop" -}}
  {{- if and $drop (not (hasKey $capabilities "drop")) -}}
    {{- $_ := set $missing "capabilities" (merge $drop $capabilities) -}}
  {{- end -}}
{{- end -}}
{{- toYaml $missing -}}
{{- end }}

{{/* The names of the containers that lack such fields. Takes a list of the root, and the values or a pod's spec. */}}
{{- define "bellwether.app.incompleteContainers" -}}
{{- range concat ((last .).initContainers | default list) ((last .).containers | default list) }}
{{- if include "bellwether.app.missingRestrictions" (list (first $) .) | fromYaml }}
- {{ quote .name }}
{{- end }}
{{- end }}
{{- end }}

{{/*
Whether to add the missing fields: `always`, `never`, or `auto` if the chart sees no need but cannot rule it out. Takes the root.
*/}}
{{- define "bellwether.app.completion" -}}
{{- $mode := .Values.completeSecurityContexts -}}
{{- if ne $mode "auto" -}}
  {{- $mode -}}
{{- else if or (not (include "bellwether.app.incompleteContainers" (list . .Values))) (.Capabilities.APIVersions.Has "security.openshift.io/v1") -}}
  {{- /* OpenShift adds the fields itself. */ -}}
  never
{{- else -}}
  {{- /* A forbidden lookup ends the rendering, so the namespace is not read if it has admitted such pods already. */ -}}
  {{- $installed := dict -}}
  {{- if .Release.IsUpgrade -}}
    {{- $installed = include "bellwether.app.installed" . | fromYaml -}}
  {{- end -}}
  {{- if include "bellwether.app.incompleteContainers" (list . ($installed.admitted | default dict)) -}}
    never
  {{- else -}}
    {{- include "bellwether.app.podSecurityLevel (if you may not get the namespace, set completeSecurityContexts to always or never)" . | eq "restricted" | ternary "always" "auto" -}}
  {{- end -}}
{{- end -}}
{{- end }}

{{/* A template cannot catch a forbidden lookup. Helm's error shows the template's name, so the name has the advice. Takes the root. */}}
{{- define "bellwether.app.podSecurityLevel (if you may not get the namespace, set completeSecurityContexts to always or never)" -}}
{{- lookup "v1" "Namespace" "" .Release.Namespace | dig "metadata" "labels" "pod-security.kubernetes.io/enforce" "" -}}
{{- end }}

{{/* The result of `containers`, with the missing fields where they are to be added. Takes the same list. */}}
{{- define "bellwether.app.completedContainers" -}}
{{- $root := first . -}}
{{- $containers := include "bellwether.app.containers" . | fromYamlArray -}}
{{- if eq (include "bellwether.app.completion" $root) "always" -}}
  {{- range $container := $containers -}}
    {{- range $field, $value := include "bellwether.app.missingRestrictions" (list $root $container) | fromYaml -}}
      {{- $_ := set $container "securityContext" (set ($container.securityContext | default dict) $field $value) -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- toYaml $containers -}}
{{- end }}
