{{/*
Helm keeps one template of each name for all subcharts, so these templates may render a chart that depends on another version. They can
render the values of an older version, but would give a newer version's chart an old image.
Takes a list of the arguments and the settings.
*/}}
{{- define "bellwether.versionFaults" -}}
{{- $root := (first .).root -}}
{{- $own := include "bellwether.appVersion" . -}}
{{- range $root.Subcharts }}
{{- if and (index .Chart.Annotations "bellwether.dev/library") (gt ((semver .Chart.AppVersion).Compare (semver $own)) 0) }}
- {{ printf "the chart %s depends on bellwether-lib %s, but Helm renders it with the templates of an older bellwether-lib (%s) from another subchart: use one version of bellwether and bellwether-lib in all subcharts" $root.Chart.Name .Chart.AppVersion $own | quote }}
{{- end }}
{{- end }}
{{- end }}
