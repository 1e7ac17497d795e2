{{/* Labels of the pod template: the pod's election. The sidecar sets the label with the role. */}}
{{- define "bellwether.podLabels" -}}
{{- $settings := include "bellwether.settings" . | fromYaml -}}
{{- include "bellwether.checkCallerWraps" . -}}
{{ $settings.electionKey | quote }}: {{ $settings.election | quote }}
{{- with include "bellwether.leaderPortLabel" (list .root $settings) }}
{{ . }}
{{- end }}
{{- end }}

{{/* Annotations of the pod template; may be empty. */}}
{{- define "bellwether.podAnnotations" -}}
{{- include "bellwether.checkArguments" . -}}
{{- if .config.metrics.scrapeAnnotations -}}
prometheus.io/scrape: "true"
prometheus.io/port: {{ int .config.telemetry.port | quote }}
prometheus.io/path: /metrics
{{- end -}}
{{- end }}

{{/* Fields of the pod's spec. To use another value for one of them, write the fields by hand, from the list in the README. */}}
{{- define "bellwether.podSpec" -}}
{{- $settings := include "bellwether.settings" . | fromYaml -}}
serviceAccountName: {{ $settings.serviceAccount | quote }}
# Only the {{ $settings.wraps | ternary "wrapped container" "sidecar" }} has the token, from its own volume.
automountServiceAccountToken: false
# A Service with the name "bellwether" would add variables to the containers that look like the sidecar's settings.
enableServiceLinks: false
{{- if not $settings.wraps }}
# The sidecar needs {{ $settings.releaseSeconds }} s of this time to release the lock. {{ if $settings.native -}}
The application ends first, in the remaining time.
{{- else -}}
Application and sidecar end at the same time.
{{- end }}
{{- end }}
terminationGracePeriodSeconds: {{ int64 $settings.graceSeconds }}
{{- with include "bellwether.pullSecrets" . | fromYamlArray }}
imagePullSecrets:
  {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}

{{/*
A security context, of a pod or a container. OpenShift gives each namespace a range of ids, refuses other ids, and fills in
missing ones. So on OpenShift the charts' own id is omitted. An id that a user chose stays. Takes: root, context, id (the
charts').
*/}}
{{- define "bellwether.securityContext" -}}
{{- $context := include "bellwether.withoutOwnProfile" (list .root .context) | fromYaml -}}
{{- if .root.Capabilities.APIVersions.Has "security.openshift.io/v1" -}}
  {{- range $field := list "runAsUser" "runAsGroup" "fsGroup" -}}
    {{- if eq (get $context $field | int64) (int64 $.id) -}}
      {{- $context = omit $context $field -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- toYaml $context -}}
{{- end }}

{{/*
A security context without the charts' seccomp profile, on OpenShift. Its constraint `anyuid` refuses a pod with any profile, and
`restricted-v2` fills in this one. Takes a list of the root and the context.
*/}}
{{- define "bellwether.withoutOwnProfile" -}}
{{- $context := last . | default dict -}}
{{- if and ((first .).Capabilities.APIVersions.Has "security.openshift.io/v1") (eq (toString ($context.seccompProfile).type) "RuntimeDefault") -}}
  {{- $context = omit $context "seccompProfile" -}}
{{- end -}}
{{- toYaml $context -}}
{{- end }}

{{/*
The sidecar's security context. If the pod runs as root, the sidecar keeps its own id, also on OpenShift: without one it would run
as root, too.
*/}}
{{- define "bellwether.sidecarSecurityContext" -}}
{{- $context := .config.sidecar.securityContext -}}
{{- if .runAsRoot -}}
  {{- include "bellwether.withoutOwnProfile" (list .root $context) -}}
{{- else -}}
  {{- include "bellwether.securityContext" (dict "root" .root "context" $context "id" 65532) -}}
{{- end -}}
{{- end }}
