{{- /* Service account, Role and binding, admission policy, leader Service, monitoring: all objects that the values turn on. */ -}}
{{- $bellwether := dict "root" $ "config" .Values.bellwether "name" (include "shop.fullname" .) "labels" (include "shop.labels" . | fromYaml) -}}
{{- include "bellwether.objects" $bellwether }}
{{- with include "bellwether.test" $bellwether }}
---
{{ . }}
{{- end }}
