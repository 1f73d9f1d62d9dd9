# A simulated meter with a relay, and the agent that reads it into the nodes.
services:
  modbus-meter:
    profiles: [modbus]
    image: kvnode-modbus:local
    entrypoint: [/opt/kvnode/bin/python, -m, kvagents.modbus.simulated, --host, 0.0.0.0, --port, "1502"]
    restart: unless-stopped
    networks: [cluster]

  modbus:
    profiles: [modbus]
    build:
      context: ..
      target: agent
      args: {KIND: modbus}
    image: kvnode-modbus:local
    command: [agent, run, modbus, house, --host, "modbus-meter:1502", --dest, home.meter,
              --node, "attic:27590", --node, "cellar:27590", --node, "garage:27590"]
    depends_on: [attic, cellar, garage, modbus-meter]
    restart: unless-stopped
    networks: [cluster]
