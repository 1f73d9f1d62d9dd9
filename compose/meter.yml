# A simulated household meter, and the agent that reads it into the nodes.
services:
  meter-adapter:
    profiles: [meter]
    image: kvnode-meter:local
    entrypoint: [/opt/kvnode/bin/python, -m, kvagents.meter.simulated, --host, 0.0.0.0]
    restart: unless-stopped
    networks: [cluster]

  meter:
    profiles: [meter]
    build:
      context: ..
      target: agent
      args: {KIND: meter}
    image: kvnode-meter:local
    command: [agent, run, meter, house, --port, "meter-adapter:8088", --dest, home.grid,
              --node, "attic:27590", --node, "cellar:27590", --node, "garage:27590"]
    depends_on: [attic, cellar, garage, meter-adapter]
    restart: unless-stopped
    networks: [cluster]
