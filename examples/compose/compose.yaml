# Two replicas of an application, each with its sidecar. The lock is a file in a shared volume.
# docs/machines.md says how to start them.

name: bellwether-demo

x-sidecar: &sidecar
  image: bellwether:0.7.0
  restart: unless-stopped
  # More than --drain-timeout, so that the sidecar can release its locks before it is killed.
  stop_grace_period: 15s
  volumes: ["locks:/locks"]
  depends_on:
    locks-owner: {condition: service_completed_successfully}

# An application in place of yours. It prints once a second whether it leads.
x-application: &application
  image: busybox:1.37
  init: true
  restart: unless-stopped
  command:
    - sh
    - -c
    - |
      while sleep 1; do
        if timeout 1 wget -q -Y off -O /dev/null http://localhost:4040/leader 2>/dev/null; then echo leader; else echo standby; fi
      done

# This container only holds a network, as a pod does. If the application held the network, its restart would create a new one.
# The sidecar would then go on leading in the old one, where nobody can ask it.
x-network: &network
  image: busybox:1.37
  init: true
  restart: unless-stopped
  command: [sleep, infinity]

volumes:
  locks:

services:
  # A new volume belongs to root, and the sidecars do not run as root.
  locks-owner:
    image: busybox:1.37
    volumes: ["locks:/locks"]
    command: [chown, "65532:65532", /locks]

  # A sidecar and its application share a network, so that both have the same localhost. Publish ports on web-N-network.
  # With your application, set BELLWETHER_APP_HEALTH: after a reboot, Docker may start only the sidecar.
  web-1-network: *network
  web-1:
    <<: *application
    network_mode: service:web-1-network
  web-1-sidecar:
    <<: *sidecar
    network_mode: service:web-1-network
    environment: &settings
      BELLWETHER_ELECTION: web
      BELLWETHER_LOCK: file
      BELLWETHER_LOCK_DIR: /locks
      BELLWETHER_IDENTITY: web-1

  web-2-network: *network
  web-2:
    <<: *application
    network_mode: service:web-2-network
  web-2-sidecar:
    <<: *sidecar
    network_mode: service:web-2-network
    environment:
      <<: *settings
      BELLWETHER_IDENTITY: web-2
