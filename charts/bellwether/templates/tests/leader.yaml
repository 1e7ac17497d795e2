{{- $bellwether := set (include "bellwether.app.arguments" . | fromJson) "root" $ -}}
{{- $spec := set (pick .Values.AsMap "nodeSelector" "tolerations" "volumes") "securityContext" (include "bellwether.app.podSecurityContext" . | fromYaml) -}}
{{- $_ := set $bellwether "pod" (dict "metadata" (dict "annotations" .Values.podAnnotations) "spec" $spec) -}}
{{- /* Two releases may share this name, because Helm deletes the pod before each test. */ -}}
{{- $_ := set $bellwether "testName" (include "bellwether.app.withSuffix" (list $bellwether.name "test")) -}}
{{- $_ := set $bellwether "testLabels" (include "bellwether.app.componentLabels" (list . "test") | fromYaml) -}}
{{- include "bellwether.test" $bellwether -}}
