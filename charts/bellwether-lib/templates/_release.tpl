{{/* The registry that has the released image. scripts/publish.sh writes this file for a release. The charts of a clone name none. */}}
{{- define "bellwether.releaseRegistry" -}}
{{- end }}
