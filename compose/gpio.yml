# A simulated GPIO chip, and the agent that reads it into the nodes.
services:
  chip:
    profiles: [gpio]
    image: kvnode-gpio:local
    entrypoint: [/opt/kvnode/bin/python, -m, kvagents.gpio.simulated, --host, 0.0.0.0, --port, "21617"]
    restart: unless-stopped
    networks: [cluster]

  gpio:
    profiles: [gpio]
    build:
      context: ..
      target: agent
      args: {KIND: gpio}
    image: kvnode-gpio:local
    command: [agent, run, gpio, house, --chip, "sim:chip:21617", --dest, home.pins,
              --node, "attic:27590", --node, "cellar:27590", --node, "garage:27590"]
    depends_on: [attic, cellar, garage, chip]
    restart: unless-stopped
    networks: [cluster]
