# A simulated WAGO controller, and the agent that reads it into the nodes.
services:
  wago-controller:
    profiles: [wago]
    image: kvnode-wago:local
    entrypoint: [/opt/kvnode/bin/python, -m, kvagents.wago.simulated, --host, 0.0.0.0]
    restart: unless-stopped
    networks: [cluster]

  wago:
    profiles: [wago]
    build:
      context: ..
      target: agent
      args: {KIND: wago}
    image: kvnode-wago:local
    command: [agent, run, wago, house, --host, wago-controller, --dest, home.wago,
              --node, "attic:27590", --node, "cellar:27590", --node, "garage:27590"]
    depends_on: [attic, cellar, garage, wago-controller]
    restart: unless-stopped
    networks: [cluster]
