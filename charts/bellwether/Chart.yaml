apiVersion: v2
name: bellwether
type: application
description: Runs your application in several replicas, each with a leader-election sidecar. At most one replica leads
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
dependencies:
  # charts/ has a symbolic link to it, so that `helm install demo charts/bellwether` works in a clone of the repository.
  - name: bellwether-lib
    version: 0.7.0
    repository: file://../bellwether-lib
