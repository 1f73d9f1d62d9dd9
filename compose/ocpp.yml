# The OCPP agent. For real wallboxes, publish port 8887 and add --secrets FILE with their passwords.
services:
  ocpp:
    profiles: [ocpp]
    build:
      context: ..
      target: agent
      args: {KIND: ocpp}
    image: kvnode-ocpp:local
    command: [agent, run, ocpp, house, --node, "attic:27590", --listen, "0.0.0.0:8887", --dest, home]
    depends_on: [attic]
    restart: unless-stopped
    networks: [cluster]
