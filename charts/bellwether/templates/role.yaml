{{- $bellwether := set (include "bellwether.app.arguments" . | fromJson) "root" $ -}}
{{- with include "bellwether.role" (set $bellwether "onlyAccount" true) -}}
{{ . }}
---
{{ include "bellwether.roleBinding" $bellwether }}
{{- end -}}
