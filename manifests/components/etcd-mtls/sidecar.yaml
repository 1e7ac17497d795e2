# The changes to the sidecar. The kind and name below do not matter: the kustomization selects the workload.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: WORKLOAD
spec:
  template:
    spec:
      initContainers:
        - name: bellwether
          # These are not in the ConfigMap of defaults, which the old pods of a rollout read too when their sidecar restarts.
          env:
            - {name: BELLWETHER_ETCD_CA_FILE, value: /etc/bellwether/etcd/ca.crt}
            - {name: BELLWETHER_ETCD_CERT_FILE, value: /etc/bellwether/etcd/tls.crt}
            - {name: BELLWETHER_ETCD_KEY_FILE, value: /etc/bellwether/etcd/tls.key}
