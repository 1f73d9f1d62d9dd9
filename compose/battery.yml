# Supervision of battery packs: --profile battery
services:
  battery:
    profiles: [battery]
    build:
      context: ..
      target: agent
      args: {KIND: battery}
    image: kvnode-battery:local
    command: [agent, run, battery, home,
              --node, "attic:27590", --node, "cellar:27590", --node, "garage:27590"]
    depends_on: [attic, cellar, garage]
    restart: unless-stopped
    networks: [cluster]
