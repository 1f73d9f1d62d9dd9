# A simulated wallbox, and the OCPP agent that it dials. The wallbox makes up the password that they share.
# For real wallboxes, publish port 8887, and mount a secrets file with their passwords in place of that volume.
services:
  ocpp-wallbox:
    profiles: [ocpp]
    image: kvnode-ocpp:local
    entrypoint: [/opt/kvnode/bin/python, -m, kvagents.ocpp.simulated, --host, ocpp, --secrets, /var/lib/kvnode/secrets.yaml]
    volumes: ["ocpp-secrets:/var/lib/kvnode"]
    restart: unless-stopped
    networks: [cluster]

  ocpp:
    profiles: [ocpp]
    build:
      context: ..
      target: agent
      args: {KIND: ocpp}
    image: kvnode-ocpp:local
    command: [agent, run, ocpp, house, --listen, "0.0.0.0:8887", --id, garage, --dest, home.car,
              --secrets, /var/lib/kvnode/secrets.yaml,
              --node, "attic:27590", --node, "cellar:27590", --node, "garage:27590"]
    volumes: ["ocpp-secrets:/var/lib/kvnode"]
    depends_on: [attic, cellar, garage, ocpp-wallbox]
    restart: unless-stopped
    networks: [cluster]

volumes:
  ocpp-secrets:
