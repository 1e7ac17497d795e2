apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - stateful-set.yaml
components:
  - ../../../components/sidecar
  - ../../../components/fast-failover
configMapGenerator:
  # <the workload's name>-bellwether. Kustomize adds a hash to the name, so a change of the settings replaces the pods.
  - name: store-bellwether
    literals:
      - BELLWETHER_ETCD_ENDPOINTS=http://example-etcd-trial:2379
      # The default time. Setting it makes a missing deputy raise an alert.
      - BELLWETHER_FAILOVER_TIME=4s
patches:
  # The component's Service is headless, because the component does not know the ports. This patch gives it its own address, so that
  # clients need no new DNS lookup when the leader changes.
  - target: {kind: Service, name: store-leader}
    patch: |-
      - {op: remove, path: /spec/clusterIP}
      - {op: add, path: /spec/ports, value: [{name: http, port: 80, targetPort: http, protocol: TCP}]}
