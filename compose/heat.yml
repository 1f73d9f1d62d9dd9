# Heating: --profile heat
services:
  heat:
    profiles: [heat]
    build:
      context: ..
      target: agent
      args: {KIND: heat}
    image: kvnode-heat:local
    command: [agent, run, heat, home,
              --node, "attic:27590", --node, "cellar:27590", --node, "garage:27590"]
    depends_on: [attic, cellar, garage]
    restart: unless-stopped
    networks: [cluster]
