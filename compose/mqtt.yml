# An MQTT broker for this machine alone. To let others in: kv mqtt user add, --users in place of
# --insecure, and "1883:1883".
services:
  mqtt:
    profiles: [mqtt]
    build:
      context: ..
      target: agent
      args: {KIND: mqtt}
    image: kvnode-mqtt:local
    command: [mqtt, serve, --listen, "0.0.0.0:1883", --insecure, --data, /var/lib/kvagents,
              --node, "attic:27590", --node, "cellar:27590", --node, "garage:27590"]
    ports: ["127.0.0.1:1883:1883"]
    volumes: ["mqtt:/var/lib/kvagents"]
    depends_on: [attic, cellar, garage]
    restart: unless-stopped
    networks: [cluster]

volumes:
  mqtt:
