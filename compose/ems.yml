# Energy management: --profile ems
services:
  ems:
    profiles: [ems]
    build:
      context: ..
      target: agent
      args: {KIND: ems}
    image: kvnode-ems:local
    command: [agent, run, ems, home,
              --node, "attic:27590", --node, "cellar:27590", --node, "garage:27590"]
    depends_on: [attic, cellar, garage]
    restart: unless-stopped
    networks: [cluster]
