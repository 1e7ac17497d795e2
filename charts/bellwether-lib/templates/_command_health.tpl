{{/*
Translates a container's liveness probe for `bellwether exec`, which runs it only while the program runs. The result has the lists `args`
and `env`, and `faults` with a phrase for each part that cannot be translated. Takes the container.
*/}}
{{- define "bellwether.commandHealth" -}}
{{- $health := dict "args" list "env" list "faults" list -}}
{{- if .livenessProbe -}}
  {{- range $part := list "Target" "Timings" -}}
    {{- range $list, $items := include (printf "bellwether.commandHealth%s" $part) $ | fromYaml -}}
      {{- with $items }}{{ $_ := set $health $list (concat (get $health $list) .) }}{{ end -}}
    {{- end -}}
  {{- end -}}
{{- else if .startupProbe -}}
  {{- $_ := set $health "faults" (list "has a startupProbe but no livenessProbe, and Bellwether cannot probe only the start: add a livenessProbe, or remove the startupProbe") -}}
{{- end -}}
{{- toYaml $health -}}
{{- end }}

{{/* The kubelet expands `$(NAME)` in arguments, so each `$` of the user's is doubled. */}}
{{- define "bellwether.commandHealthTarget" -}}
{{- $probe := .livenessProbe -}}
{{- $request := $probe.httpGet | default $probe.tcpSocket -}}
{{- $faults := list -}}
{{- $env := list -}}
{{- $target := "" -}}
{{- if $probe.grpc -}}
  {{- $faults = append $faults "has a livenessProbe with grpc, which Bellwether cannot send: use tcpSocket, or exec with a client such as grpc_health_probe" -}}
{{- else if ne (len (compact (list $probe.httpGet $probe.tcpSocket ($probe.exec).command))) 1 -}}
  {{- $faults = append $faults "has a livenessProbe without exactly one handler: give it one of httpGet, tcpSocket and exec" -}}
{{- else if $request -}}
  {{- $port := $request.port -}}
  {{- range .ports -}}
    {{- if and .name (eq .name (toString $request.port)) }}{{ $port = .containerPort }}{{ end -}}
  {{- end -}}
  {{- if or (lt (int $port) 1) (gt (int $port) 65535) -}}
    {{- $faults = append $faults (printf "has a livenessProbe for the port %s, which it does not have: use a port's number, or a name from its `ports`" (toJson $port)) -}}
  {{- end -}}
  {{- if ne ($request.scheme | default "HTTP") "HTTP" -}}
    {{- $faults = append $faults (printf "has a livenessProbe with the scheme %s, but Bellwether sends only HTTP: use tcpSocket, or exec with a client such as curl" $request.scheme) -}}
  {{- end -}}
  {{- if $request.httpHeaders -}}
    {{- $faults = append $faults "has a livenessProbe with httpHeaders, which Bellwether cannot send: remove them, or use exec with a client such as curl" -}}
  {{- end -}}
  {{- $path := $request.path | default "" | trimPrefix "/" -}}
  {{- if regexMatch "[^!-~]|[#<>`\"]" $path -}}
    {{- $faults = append $faults "has a livenessProbe whose path is not valid in a URL: percent-encode its special characters, as in %20 for a space" -}}
  {{- end -}}
  {{- $host := $request.host | default "" -}}
  {{- if not $host -}}
    {{- /* Like the kubelet, it connects to the pod's address. That may be IPv6, and Bellwether accepts brackets around IPv4 too. */ -}}
    {{- $env = list (dict "name" "COMMAND_HEALTH_HOST" "valueFrom" (dict "fieldRef" (dict "fieldPath" "status.podIP"))) -}}
    {{- $host = "[$(COMMAND_HEALTH_HOST)]" -}}
  {{- else if contains ":" $host -}}
    {{- $host = printf "[%s]" $host -}}
  {{- end -}}
  {{- $target = printf "%s://%s:%d/%s" (empty $probe.httpGet | ternary "tcp" "http") $host (int $port) (replace "$" "$$" $path) -}}
{{- else if kindIs "slice" $probe.exec.command -}}
  {{- $target = printf "exec:%s" (include "bellwether.probeCommand" . | replace "$" "$$") -}}
{{- else -}}
  {{- $faults = append $faults "has a livenessProbe whose command is not a list: write for example [cat, /tmp/alive]" -}}
{{- end -}}
{{- dict "args" (list (printf "--command-health=%s" $target)) "env" $env "faults" $faults | toYaml -}}
{{- end }}

{{/*
The command of a container's liveness probe, as JSON. In a probe, the kubelet expands `$(NAME)` only to the `value` in `env`. This does the
same, because in an argument the kubelet would insert Secrets too, and a quote in a value would break the JSON.
*/}}
{{- define "bellwether.probeCommand" -}}
{{- $values := dict -}}
{{- range .env }}{{ $_ := set $values (printf "$(%s)" .name) (.value | default "" | toString) }}{{ end -}}
{{- $_ := set $values "$$" "$" -}}
{{- $words := list -}}
{{- range .livenessProbe.exec.command -}}
  {{- $word := "" -}}
  {{- range regexFindAll "[$][$]|[$][(][^)]*[)]|[$]|[^$]+" (toString .) -1 -}}
    {{- $word = print $word (dig . . $values) -}}
  {{- end -}}
  {{- $words = append $words $word -}}
{{- end -}}
{{- toRawJson $words -}}
{{- end }}

{{/* The limits are those of src/settings/app_health.rs. */}}
{{- define "bellwether.commandHealthTimings" -}}
{{- $live := include "bellwether.probeTimings" .livenessProbe | fromYaml -}}
{{- $start := $live.delay -}}
{{- $delay := $live.delay -}}
{{- with .startupProbe -}}
  {{- $startup := include "bellwether.probeTimings" . | fromYaml -}}
  {{- $start = max $start (add $startup.delay (mul $startup.period $startup.failures)) -}}
  {{- /* A success of the liveness probe ends the start only if the startup probe would have sent the same request. */ -}}
  {{- $isSame := deepEqual (pick . "httpGet" "tcpSocket" "exec") (pick $.livenessProbe "httpGet" "tcpSocket" "exec") -}}
  {{- $delay = $isSame | ternary (max $delay $startup.delay) $start -}}
{{- end -}}
{{- /* After the start grace, one failure ends a program that was never healthy. The kubelet would only begin to count then. */ -}}
{{- $grace := add $start (mul $live.period $live.failures) -}}
args:
  - --app-health-interval={{ int $live.period }}s
  - --app-health-timeout={{ int $live.timeout }}s
  - --app-health-failures={{ int $live.failures }}
  - --app-health-start-grace={{ $grace }}s
  {{- with int $delay }}
  - --command-health-delay={{ . }}s
  {{- end }}
faults:
  {{- if gt (int $live.failures) 100 }}
  - "has a livenessProbe with a failureThreshold above 100, which is Bellwether's limit: lower it, and raise periodSeconds"
  {{- end }}
  {{- if gt $grace 3600 }}
  - "has probes that give the program {{ $grace }}s to start, but Bellwether allows 3600s: lower initialDelaySeconds, periodSeconds or failureThreshold"
  {{- end }}
  {{- range $name, $probe := pick . "livenessProbe" "startupProbe" }}
  {{- range $field, $value := omit ($probe | default dict) "httpGet" "tcpSocket" "exec" "grpc" }}
  {{- if has $field (list "initialDelaySeconds" "periodSeconds" "timeoutSeconds" "failureThreshold") }}
  {{- if not (regexMatch "^[0-9]+$" (toJson ($value | default 0))) }}
  - "has a {{ $name }} whose {{ $field }} is not a whole number: write for example 10"
  {{- end }}
  {{- else if and $value (not (and (eq $field "successThreshold") (eq (int $value) 1))) }}
  - {{ printf "has a %s with %s: %v, which Bellwether cannot apply: check its spelling, or remove it" $name $field $value | quote }}
  {{- end }}
  {{- end }}
  {{- end }}
{{- end }}

{{/* A probe's timings, with Kubernetes' defaults. Probes never overlap, so a timeout above the period is the period of a hung program. */}}
{{- define "bellwether.probeTimings" -}}
{{- $timeout := int .timeoutSeconds | default 1 -}}
delay: {{ int .initialDelaySeconds }}
period: {{ max $timeout (int .periodSeconds | default 10) }}
timeout: {{ $timeout }}
failures: {{ int .failureThreshold | default 3 }}
{{- end }}
