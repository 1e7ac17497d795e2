{{/*
The forms that a text in the values can have, each as a regular expression and as advice. A value names its `form` in the schema. The
schema has no patterns, because Helm would refuse a value with nothing but the regular expression.
*/}}
{{- define "bellwether.forms" -}}
{{- $name := "[a-z0-9]([-a-z0-9]*[a-z0-9])?" -}}
{{- $word := "[A-Za-z0-9]([-A-Za-z0-9_.]*[A-Za-z0-9])?" -}}
{{- $host := "[a-zA-Z0-9.-]+(:[0-9]+)?" -}}
{{- $digest := "sha256:[0-9a-f]{64}" -}}
name:
  - {{ quote $name }}
  - 'is not a name that Kubernetes allows here: use lower-case letters and digits, with "-" between them'
dottedName:
  - '{{ $name }}([.]{{ $name }})*'
  - 'is not a name that Kubernetes allows here: use lower-case letters and digits, with "-" or "." between them'
labelKey:
  - '([-a-z0-9.]+/)?{{ $word }}'
  - 'is not the key of a label or annotation: use letters and digits, with "-", "_" or "." between them, as in role or example.com/role'
labelValue:
  - '({{ $word }})?'
  - 'is not a valid label value: use letters and digits, with "-", "_" or "." between them'
secretKey:
  - '[-._a-zA-Z0-9]+'
  - 'is not a key of a Secret or ConfigMap: use only letters, digits, "-", "_" and ".", as in tls.crt'
path:
  - '/.*'
  - 'is not an absolute path: begin it with "/"'
lockKey:
  - '([^{]|[{][^{])*[^/]'
  - 'ends with "/", which separates the lock from the keys below it, or has a template, which is not filled in here: write the key itself, as in /locks/web'
duration:
  - '([0-9]+h)?([0-9]+m)?([0-9]+s)?([0-9]+ms)?'
  - 'is not a duration: use whole numbers with the units h, m, s and ms, and write the largest unit first, as in 15s or 1m30s'
durationOrOff:
  - 'off|false|([0-9]+h)?([0-9]+m)?([0-9]+s)?([0-9]+ms)?'
  - 'is neither off nor a duration: use whole numbers with the units h, m, s and ms, and write the largest unit first, as in 4s or 1s500ms'
percentage:
  - '[0-9]+%'
  - 'is a text, but not a percentage: write a number without quotes, or a percentage such as 50%'
size:
  - '[0-9]+([.][0-9]+)?([KMGTPE]i?|[mk])?'
  - 'is not a size: write a number and a unit, as in 1Gi or 500Mi'
registry:
  - '{{ $host }}(/[a-z0-9._/-]+)?'
  - 'is not a registry: write a host without a scheme, as in registry.example.com:5000/team'
repository:
  - '({{ $host }}/)?[a-z0-9]+(([._/]|__|-+)[a-z0-9]+)*'
  - 'is not a repository: write it in lower case, without a scheme, tag or digest, as in registry.example.com:5000/team/bellwether'
tag:
  - '[A-Za-z0-9_.-]{1,128}(@{{ $digest }})?'
  - 'is not a tag: use up to 128 letters, digits, "-", "_" and ".", which may be followed by "@sha256:" and 64 hexadecimal digits'
digest:
  - {{ quote $digest }}
  - 'is not a digest: write "sha256:" and 64 hexadecimal digits in lower case'
endpoint:
  - 'https?://[^/]+:[0-9]+/?'
  - 'is not the URL of an etcd member: give each member an item with a scheme, a port and no path, as in https://etcd-0.etcd:2379'
ipAddress:
  - '[0-9.]+|\[[0-9a-fA-F:.]+\]'
  - 'is not an IP address: write it without a port, and IPv6 in brackets and quotes, as in 0.0.0.0 or "[::]"'
listenAddress:
  - 'unix:/.+|.*:[0-9]{1,5}'
  - 'is not an address to listen on: write a host and a port, as in localhost:4040, or a socket, as in unix:/run/bellwether/api.sock'
healthCheck:
  - '(pod([?](ready=(true|false)(&prefer-ready=(true|false))?|prefer-ready=(true|false)(&ready=(true|false))?))?|(http|tcp)://.+|(unix|file|exec):.+)?'
  - 'is not a health check: use pod, pod?ready=true, pod?prefer-ready=false, or a probe that begins with http:// (not https://), tcp://, unix:, file: or exec:. Names of containers belong in appHealth.containers'
flag:
  - '(?s)--.*'
  - 'is not a flag: write each flag and its value as one item, as in --stop-timeout=5s'
{{- end }}
