# An application that drains for long if it has the file `drain`, and is unready without the file `ready`.
appHealth: {target: "http://127.0.0.1:8080/healthz"}
terminationGracePeriodSeconds: 60
containers:
  - name: app
    image: busybox:1.37
    command:
      - sh
      - -c
      - cd /dev/shm; touch healthz ready; httpd -f -p 8080 & trap "kill $!; test -e drain && sleep \$(cat drain); exit 0" TERM; wait
    ports: [{name: http, containerPort: 8080}]
    readinessProbe: {httpGet: {path: /ready, port: 8080}, periodSeconds: 1, failureThreshold: 1}
