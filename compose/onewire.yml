# A simulated 1-Wire bus with three drifting temperatures, and the agent that reads them into the nodes.
services:
  owserver:
    profiles: [onewire]
    image: kvnode-onewire:local
    entrypoint: [/opt/kvnode/bin/python, -m, kvagents.onewire.simulated, --host, 0.0.0.0, --port, "4304"]
    restart: unless-stopped
    networks: [cluster]

  onewire:
    profiles: [onewire]
    build:
      context: ..
      target: agent
      args: {KIND: onewire}
    image: kvnode-onewire:local
    command: [agent, run, onewire, house, --server, "owserver:4304", --dest, home.sensors, --interval, 2s,
              --node, "attic:27590", --node, "cellar:27590", --node, "garage:27590"]
    depends_on: [attic, cellar, garage, owserver]
    restart: unless-stopped
    networks: [cluster]

  # The agent for a real owserver on this machine's loopback, which only the machine's own network reaches.
  onewire-local:
    profiles: [onewire-local]
    build:
      context: ..
      target: agent
      args: {KIND: onewire}
    image: kvnode-onewire-local:local
    command: [agent, run, onewire, local, --server, "127.0.0.1:4304", --dest, home.onewire,
              --node, "127.0.0.1:27590", --node, "127.0.0.1:27591", --node, "127.0.0.1:27592"]
    network_mode: host
    depends_on: [attic, cellar, garage]
    restart: unless-stopped
