{{- $arguments := dict "root" $ "config" .Values.library }}
kind: Labels
first:
  {{- include "bellwether.podLabels" $arguments | nindent 2 }}
anotherRoot:
  {{- $root := set (omit $ "Release") "Release" (set (omit .Release "Name") "Name" "other") }}
  {{- include "bellwether.podLabels" (set (omit $arguments "root") "root" $root) | nindent 2 }}
anotherName:
  {{- include "bellwether.podLabels" (set $arguments "name" "renamed") | nindent 2 }}
anotherValue:
  {{- $_ := set $arguments.config.election "name" "changed" }}
  {{- include "bellwether.podLabels" $arguments | nindent 2 }}
