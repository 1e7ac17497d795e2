# A web server with a readiness probe and no liveness probe. As the first process of its container, it ignores SIGTERM.
replicas: 2
terminationGracePeriodSeconds: 16
podSecurityContext: {runAsUser: 1000}
containers:
  - name: app
    image: busybox:1.37
    command: [httpd, -f, -p, "8080", -h, /etc]
    readinessProbe:
      httpGet: {path: /hostname, port: 8080}
      periodSeconds: 2
      timeoutSeconds: 5
