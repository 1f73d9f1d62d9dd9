# A demo on one machine. Real machines use compose/host; see docs/how-to/containers.md.
#
# Three nodes, and agents in containers of their own, each of which has a file in compose/:
#     docker compose up --build                       the nodes, a simulated 1-Wire bus, and the agent that reads it
#     docker compose --profile onewire up --build     the nodes and the agents that you name
# Then, on this machine: kv watch home --node 127.0.0.1:27592    (kv list, kv status, ... likewise)
#
# Each agent names all three nodes, so any one of them can stop.
# This cluster is open, and its ports are published on loopback only. docs/how-to/try-containers.md shows how to start it secured.
# KVNODE_INSECURE lets the nodes start without keys. It has no effect once the cluster is locked.

include: [compose/agents.yml]

x-node: &node
  image: kvnode:local
  pull_policy: never  # attic builds it
  restart: unless-stopped
  networks: [cluster]

services:
  attic:
    <<: *node
    build: .
    pull_policy: missing
    environment:
      KVNODE_NAME: attic
      KVNODE_INSECURE: "true"
      KVNODE_PEERS: cellar:27590,garage:27590
    ports: ["127.0.0.1:27590:27590"]
    volumes: ["attic:/var/lib/kvnode", "sockets:/run/kvnode"]

  cellar:
    <<: *node
    environment:
      KVNODE_NAME: cellar
      KVNODE_INSECURE: "true"
      KVNODE_PEERS: attic:27590,garage:27590
    ports: ["127.0.0.1:27591:27590"]
    volumes: ["cellar:/var/lib/kvnode"]

  garage:
    <<: *node
    environment:
      KVNODE_NAME: garage
      KVNODE_INSECURE: "true"
      KVNODE_PEERS: attic:27590,cellar:27590
    ports: ["127.0.0.1:27592:27590"]
    volumes: ["garage:/var/lib/kvnode"]

networks:
  cluster:

volumes:
  sockets:
  attic:
  cellar:
  garage:
