# The lock is a row in PostgreSQL. The server's certificate is checked, and the password comes from a Secret.
lock:
  kind: postgres
postgres:
  url: postgres://bellwether@db-0.db:5432,db-1.db:5432/shop
  auth:
    existingSecret: db-bellwether
  tls:
    ca:
      existingSecret: db-ca
networkPolicy:
  enabled: true
  postgresTo:
    - podSelector:
        matchLabels: {app: db}
