{{- $bellwether := set (include "bellwether.app.arguments" . | fromJson) "root" $ -}}
{{- $_ := set $bellwether "labels" (include "bellwether.app.componentLabels" (list . "replica") | fromYaml) -}}
{{- $_ := set $bellwether "selector" (dict "matchLabels" (include "bellwether.app.selectorLabels" (list . "replica") | fromYaml)) -}}
{{- include "bellwether.podDisruptionBudget" $bellwether -}}
