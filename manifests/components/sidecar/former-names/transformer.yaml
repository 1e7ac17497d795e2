# Kustomize resolves a reference by the former names of objects, which a JSON patch records and a replacement does not. Without this patch,
# a variant that has no prefix would join the election of a variant that has one.
apiVersion: builtin
kind: PatchTransformer
metadata:
  name: former-names
target: {name: "WORKLOAD(-.*)?"}
patch: "- {op: copy, from: /kind, path: /kind}"
