# A web application that stops as docs/routing.md asks for. It answers 200 after 20 ms, if its sidecar still holds the lock.
podSecurityContext: {runAsUser: 1000}
containers:
  - name: app
    image: busybox:1.37
    command:
      - sh
      - -c
      - |
        mkdir -p /www/cgi-bin
        cat > /www/cgi-bin/work <<'END'
        #!/bin/sh
        status='503 Not the leader'
        case $(wget -q -O - 'http://localhost:4040/status?valid_for=0s') in
          *'"state":"leading"'* | *'"state":"standing_down"'*) usleep 20000 && status='200 OK' ;;
        esac
        printf 'HTTP/1.1 %s\r\ncontent-length: 0\r\n\r\n' "$status"
        END
        chmod +x /www/cgi-bin/work
        httpd -f -p 8080 -h /www &
        trap "kill $!; while pidof httpd > /dev/null; do usleep 20000; done; exit 0" TERM
        wait
    lifecycle:
      preStop:
        exec:
          command: [sh, -c, sleep 1]
    # Without a request, a pod that starts on the same node would delay the answers.
    resources:
      requests: {cpu: 400m}
    ports:
      - {name: http, containerPort: 8080}
    volumeMounts:
      - {name: www, mountPath: /www}
volumes:
  - {name: www, emptyDir: {}}
