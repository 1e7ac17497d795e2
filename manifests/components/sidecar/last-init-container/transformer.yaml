# The sidecar must be last: the other init containers end before it starts, and it ends after the application. But each strategic merge puts
# it first in the list. If a version of kustomize puts it elsewhere, the test fails, so that no other container is moved.
apiVersion: builtin
kind: PatchTransformer
metadata:
  name: last-init-container
target: {group: apps, kind: Deployment|StatefulSet}
patch: |-
  - {op: test, path: /spec/template/spec/initContainers/0/name, value: bellwether}
  - {op: move, from: /spec/template/spec/initContainers/0, path: /spec/template/spec/initContainers/-}
