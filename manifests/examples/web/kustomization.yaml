# A web server, for your own etcd with mutual TLS. docs/add-to-a-workload.md explains each step.
#
#   kubectl create secret generic web-bellwether-etcd --namespace NAMESPACE --from-file ca.crt --from-file tls.crt --from-file tls.key
#   kubectl apply --namespace NAMESPACE --kustomize manifests/examples/web
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - deployment.yaml
components:
  - ../../components/etcd-mtls
configMapGenerator:
  - name: web-bellwether
    literals:
      - BELLWETHER_ETCD_ENDPOINTS=https://etcd-0.etcd:2379,https://etcd-1.etcd:2379,https://etcd-2.etcd:2379
