# The settings that all containers of compose.yml share. Further agents in compose.override.yml extend it too.
services:
  # Compose has no conditions, so KV_IMAGE selects the variants that end in -pulled by their names.
  image:
    image: kvnode-all:local
    pull_policy: never

  image-pulled:
    image: ${KV_IMAGE:-}
    pull_policy: missing

  command: &command
    extends: {service: "image${KV_IMAGE:+-pulled}"}
    # This runs what an install command has left in the working directory.
    entrypoint: [python3, -P, -m, kvnode.cli.container_entry]
    init: true
    # Behind a bridge, agents would not reach servers on loopback, and a node could not tell that its cable is out.
    network_mode: host
    user: ${KV_OWNER:?copy env.example to .env}
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    restart: unless-stopped
    stop_grace_period: 30s
    environment:
      KV_COMPOSE_NODE: ${KV_NAME:?copy env.example to .env}
      XDG_STATE_HOME: ${KV_DIR:?copy env.example to .env}
      HOME: /tmp
      TZ: ${KV_ZONE:-UTC}
    volumes: [&avahi "/run/avahi-daemon:/run/avahi-daemon:ro"]  # for names that end in .local
    tmpfs: ["/var/lib/kvagents:ro"]  # or else the image leaves a nameless volume for each container
    logging:
      driver: json-file
      options: {max-size: 5m, max-file: "2"}
    healthcheck:
      test: [CMD-SHELL, "find $$KV_HEALTH_FILE -newermt '-30 seconds' | grep -q ."]
      interval: 15s
      start_period: 5m

  # A container that keeps running resolves names as the machine does, also after a later DHCP lease.
  program: &program
    <<: *command
    volumes:
      - {type: volume, source: resolver, target: /etc/resolv.conf, read_only: true, volume: {subpath: resolv.conf, nocopy: true}}
      - *avahi

  # The node builds the image for all containers.
  program-node:
    <<: *program
    build: {context: ../.., target: agent}

  program-node-pulled: *program
