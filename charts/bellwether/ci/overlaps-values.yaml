# Two values feed one field.
etcd:
  endpoints: [http://etcd:2379]
  auth: {user: web, existingSecret: etcd-password}
extraPodSpec: {automountServiceAccountToken: true, enableServiceLinks: true}
commonLabels: {team: common, tier: common}
podLabels: {tier: ""}
service:
  leader:
    labels: {team: routing}
    extraSpec: {type: LoadBalancer}
sidecar:
  livenessProbe:
    exec: {command: [/bellwether, probe, livez]}
completeSecurityContexts: always
containers:
  - name: web
    image: web:1.4
    ports: [{name: http, containerPort: 8080}]
    readinessProbe: {tcpSocket: {port: http}}
    securityContext: {runAsUser: 1000}
