# Replaces the application in the values of docs/kubernetes.md. The policy keeps the nodes from asking a registry for a mistyped image.
image: {registry: "", pullPolicy: Never}
containers:
  - name: app
    image: busybox:1.37
    command: [sh, -c, 'cd /dev/shm; touch healthz; httpd -f -p 8080 & trap "kill $!; exit 0" TERM; wait']
    ports: [{name: http, containerPort: 8080}]
