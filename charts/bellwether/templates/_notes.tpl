{{/* The notes of a release without a workload: how pods get the sidecar. Takes the library's arguments. */}}
{{- define "bellwether.app.noWorkloadNotes" -}}
{{- $settings := include "bellwether.settings" . | fromYaml -}}
{{- $parts := include "bellwether.app.podParts" . | fromYaml -}}
{{- $others := rest $settings.accounts -}}
This release creates no workload. It provides the sidecar's RBAC permissions for the election "{{ $settings.election }}". Your pods need the service account {{ reverse $settings.accounts | join " or " }}.
{{- if .config.injection.enabled }}

Each new pod with the election's label gets the sidecar. Add the label to the pod template of your workload:
  kubectl -n {{ $settings.namespace }} patch deployment <name> --patch '{{ dict "spec" (dict "template" (dict "metadata" (pick $parts.metadata "labels"))) | toJson }}'
Existing pods do not change. Restart the workload if its pods already have the label, and after each upgrade of this release. The pause
gives the API server time to load the injection policy:
  sleep 5; kubectl -n {{ $settings.namespace }} rollout restart deployment <name>
{{- else }}

Add the following to the values of the chart that creates your pods, and repeat this after each upgrade of this release.
That chart may use different names for these keys.
{{- $keys := dict "initContainers" "extraInitContainers" "containers" "extraContainers" "volumes" "extraVolumes" }}
{{- $values := dict }}
{{- range $field, $value := $parts.metadata }}{{ $_ := set $values (printf "pod%s" (title $field)) $value }}{{ end }}
{{- range $field, $value := $parts.spec }}{{ $_ := set $values (get $keys $field | default $field) $value }}{{ end }}
---
{{ toYaml $values }}
---
{{- end }}
{{- if and .config.service.leader.enabled (empty .config.service.leader.ports) }}

NOTE: there is no Service for the leader, because service.leader.ports is empty. To create the Service, set for example [{port: 80, targetPort: 8080}].
{{- end }}
{{- if and $others $settings.hasToken }}

NOTE: a container that mounts the token of {{ join " or " $others }} has the sidecar's RBAC permissions. If your application does not use the
  Kubernetes API, set automountServiceAccountToken: false in its pod. The sidecar has a token of its own.
{{- end }}
{{- end }}
