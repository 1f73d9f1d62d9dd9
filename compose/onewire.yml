# A 1-Wire bus without hardware, and the agent that reads it into the nodes.
services:
  owserver:
    profiles: [onewire]
    build:
      context: ..
      target: owserver
    image: kvnode-owserver:local
    restart: unless-stopped
    networks: [cluster]

  onewire:
    profiles: [onewire]
    build:
      context: ..
      target: agent
      args: {KIND: onewire}
    image: kvnode-onewire:local
    command: [agent, run, onewire, house, --server, "owserver:4304", --dest, home.sensors,
              --node, "attic:27590", --node, "cellar:27590", --node, "garage:27590"]
    depends_on: [attic, cellar, garage, owserver]
    restart: unless-stopped
    networks: [cluster]
