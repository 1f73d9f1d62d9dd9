# The satellite agent. For a board on USB, add its port under `devices` and the port's group under `group_add`.
services:
  satellite:
    profiles: [satellite]
    build:
      context: ..
      target: agent
      args: {KIND: satellite}
    image: kvnode-satellite:local
    command: [agent, run, satellite, house, --dest, home,
              --node, "attic:27590", --node, "cellar:27590", --node, "garage:27590"]
    depends_on: [attic, cellar, garage]
    restart: unless-stopped
    networks: [cluster]
