apiVersion: v2
name: bellwether-lib
type: library
description: Named templates that add the Bellwether leader-election sidecar to your own chart
version: 0.7.0
appVersion: 0.7.0
# 1.25 has everything except native sidecars (1.29) and ValidatingAdmissionPolicy (1.30). The chart omits these on older versions.
kubeVersion: ">=1.25.0-0"
keywords:
  - leader-election
  - leader
  - sidecar
  - high-availability
  - etcd
  - library
annotations:
  # The templates recognise the library by this key, because an alias replaces its name.
  bellwether.dev/library: "true"
