replicas: 3
image: shop:2.1

# The library's values that differ from its defaults.
bellwether:
  etcd:
    endpoints: [https://etcd-0.etcd:2379, https://etcd-1.etcd:2379, https://etcd-2.etcd:2379]
    tls:
      ca:
        existingSecret: shop-etcd
      client:
        existingSecret: shop-etcd
  podDisruptionBudget:
    enabled: true
  service:
    leader:
      ports:
        - {name: http, port: 80, targetPort: http}
