# Notifications: --profile notify
services:
  notify:
    profiles: [notify]
    build:
      context: ..
      target: agent
      args: {KIND: notify}
    image: kvnode-notify:local
    command: [agent, run, notify, house, --zone, Europe/Berlin, --allow, ntfy.sh,
              --node, "attic:27590", --node, "cellar:27590", --node, "garage:27590"]
    volumes: ["notify:/var/lib/kvagents"]
    depends_on: [attic, cellar, garage]
    restart: unless-stopped
    networks: [cluster]
volumes:
  notify: {}
