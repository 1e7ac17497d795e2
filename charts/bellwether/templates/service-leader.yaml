{{- $bellwether := set (include "bellwether.app.arguments" . | fromJson) "root" $ -}}
{{- include "bellwether.leaderService" $bellwether -}}
