{{/*
The end of a refusal that names the value for a flag or variable. Empty for those without a value, which come from the pod. Takes the
name of the flag or variable.
*/}}
{{- define "bellwether.valueInstead" -}}
{{- $values := dict
  "election" "election.name"
  "namespace" "election.namespace"
  "lock-key" "election.lockKey"
  "epoch" "election.epoch"
  "never-lead" "election.neverLead"
  "priority" "election.priority"
  "prefer-after" "election.preferAfter"
  "etcd-endpoints" "etcd.endpoints"
  "etcd-ca-file" "etcd.tls.ca.file"
  "etcd-cert-file" "etcd.tls.client.certFile"
  "etcd-key-file" "etcd.tls.client.keyFile"
  "etcd-server-name" "etcd.tls.serverName"
  "etcd-user" "etcd.auth.user"
  "etcd-password-file" "etcd.auth.passwordFile"
  "postgres-url" "postgres.url or postgres.existingSecret"
  "postgres-password-file" "postgres.auth.existingSecret"
  "pgsslrootcert" "postgres.tls.ca"
  "pgsslmode" "sslmode in PostgreSQL's URL"
  "lease-ttl" "timings.leaseTtl"
  "failover-time" "timings.failoverTime"
  "session-ttl" "timings.sessionTtl"
  "keepalive-interval" "timings.keepaliveInterval"
  "attempt-timeout" "timings.attemptTimeout"
  "safety-margin" "timings.safetyMargin"
  "reconnect-window" "timings.reconnectWindow"
  "answer-validity" "timings.answerValidity"
  "drain-timeout" "timings.drainTimeout"
  "heartbeat-port" "heartbeat.port"
  "leader-port" "leaderPort.port"
  "forward" "leaderPort.forward"
  "forward-protocol" "leaderPort.protocol"
  "http" "http.listen"
  "allow-remote-resign" "http.allowRemoteResign"
  "telemetry" "telemetry.host and telemetry.port"
  "app-health" "appHealth.target"
  "app-health-interval" "appHealth.interval"
  "app-health-timeout" "appHealth.timeout"
  "app-health-failures" "appHealth.failures"
  "app-health-successes" "appHealth.successes"
  "app-health-start-grace" "appHealth.startGrace"
  "log-format" "log.format"
  "log-level" "log.level"
  "pod-label" "label.enabled"
  "label-key" "label.key"
  "label-leader" "label.leader"
  "label-follower" "label.follower"
  "election-label-key" "label.electionKey"
  "term-annotation-key" "label.termAnnotationKey"
-}}
{{- with get $values (trimPrefix "BELLWETHER_" . | trimPrefix "--" | lower | replace "_" "-") -}}
, and set {{ . }}
{{- end -}}
{{- end }}
