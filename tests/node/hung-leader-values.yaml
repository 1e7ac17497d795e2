# A web server with a readiness probe and no liveness probe.
replicas: 2
podSecurityContext: {runAsUser: 1000}
containers:
  - name: app
    image: busybox:1.37
    command: [sh, -c, "echo ready > /www/index.html && exec httpd -f -p 8080 -h /www"]
    readinessProbe:
      httpGet: {path: /, port: 8080}
      periodSeconds: 2
      timeoutSeconds: 5
    volumeMounts:
      - {name: www, mountPath: /www}
volumes:
  - {name: www, emptyDir: {}}
