# A CronJob whose command succeeds at most once for each scheduled time, and is tried again if it fails. It needs no sidecar.
# Put the program into your image, and name that image below:
#
#   COPY --from=ghcr.io/ACCOUNT/bellwether:0.7.0 /bellwether /usr/local/bin/
#
#   kubectl apply --namespace NAMESPACE --kustomize manifests/examples/cron-job
#   kubectl create job --namespace NAMESPACE --from cronjob/report catch-up
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - cron-job.yaml
  - names.yaml
components:
  # If you are not a cluster administrator, add ../../components/no-admission-policy after it.
  - ../../components/lease/policy
# Names the policy after the workload.
replacements:
  - source: {kind: RoleBinding, fieldPath: "metadata.labels.[bellwether.dev/workload]"}
    targets:
      - select: {kind: ValidatingAdmissionPolicyBinding}
        fieldPaths: [spec.policyName, "spec.paramRef.selector.matchLabels.[bellwether.dev/workload]"]
        options: {delimiter: "-", index: 0}
      - select: {name: WORKLOAD-bellwether-leases}
        options: {delimiter: "-", index: 0}
images:
  - {name: report, newName: example.com/report, newTag: "1.0"}
