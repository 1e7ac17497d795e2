# Replaces the application in the README's values.
# It asks before each piece of work, and works only while the response is valid.
image: {registry: ""}
podSecurityContext: {runAsUser: 1000, fsGroup: 1000}
volumes: [{name: journal, persistentVolumeClaim: {claimName: journal}}]
containers:
  - name: web
    image: busybox:1.37
    command: [sh, -c]
    args:
      - |
        tick() { read -r now _ < /proc/uptime; now_ms=${now%.*}${now#*.}0; }
        field() { value=${body#*\"$1\":}; value=${value%%[!0-9]*}; }
        trap 'exit 0' TERM
        tick; echo "$now $HOSTNAME/0 starts" >> /journal/lines
        while sleep 0.1; do
          : > /dev/shm/alive
          tick
          body=$(wget -q -Y off -O - http://127.0.0.1:4040/leader 2> /dev/null) || continue
          field valid_for_ms; deadline=$((now_ms + value))
          field term; tick
          [ "$now_ms" -ge "$deadline" ] || echo "$now $HOSTNAME/$value works" >> /journal/lines
        done
    ports: [{name: http, containerPort: 8080}]
    volumeMounts: [{name: journal, mountPath: /journal}]
    livenessProbe: {exec: {command: [busybox, rm, /dev/shm/alive]}, timeoutSeconds: 5}
