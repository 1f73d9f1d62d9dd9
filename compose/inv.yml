# The network inventory's files for dnsmasq, in the volume inv: --profile inv
services:
  inv:
    profiles: [inv]
    build:
      context: ..
      target: agent
      args: {KIND: inv}
    image: kvnode-inv:local
    command: [agent, run, inv, house, --dnsmasq, /var/lib/kvagents/dnsmasq,
              --node, "attic:27590", --node, "cellar:27590", --node, "garage:27590"]
    volumes: ["inv:/var/lib/kvagents"]
    hostname: inv
    depends_on: [attic, cellar, garage]
    restart: unless-stopped
    networks: [cluster]
volumes:
  inv: {}
