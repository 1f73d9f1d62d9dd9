# Forwards values to an Akumuli at $AKUMULI_HOST; the volume holds the queue: --profile akumuli
services:
  akumuli:
    profiles: [akumuli]
    build:
      context: ..
      target: agent
      args: {KIND: akumuli}
    image: kvnode-akumuli:local
    command: [agent, run, akumuli, house, --allow, "${AKUMULI_HOST:-akumuli.lan}:8282,${AKUMULI_HOST:-akumuli.lan}:8181",
              --node, "attic:27590", --node, "cellar:27590", --node, "garage:27590"]
    volumes: ["akumuli:/var/lib/kvagents"]
    depends_on: [attic, cellar, garage]
    restart: unless-stopped
    networks: [cluster]
volumes:
  akumuli: {}
