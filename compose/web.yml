# The web interface, at http://127.0.0.1:27580/. Until the cluster has users it listens on loopback only, so it shares the
# host's network. For a secured cluster, add: --listen, "[::]:27580"
services:
  web:
    profiles: [web]
    build:
      context: ..
      target: agent
      args: {KIND: web}
    image: kvnode-web:local
    command: [web, --node, "127.0.0.1:27590", --node, "127.0.0.1:27591", --node, "127.0.0.1:27592", --data, /var/lib/kvagents]
    network_mode: host
    volumes: ["web:/var/lib/kvagents"]
    depends_on: [attic, cellar, garage]
    restart: unless-stopped

volumes:
  web:
