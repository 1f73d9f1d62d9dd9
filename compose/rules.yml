# Rules of the tree at work: --profile rules
services:
  rules:
    profiles: [rules]
    build:
      context: ..
      target: agent
      args: {KIND: rules}
    image: kvnode-rules:local
    command: [agent, run, rules, house, --zone, Europe/Berlin,
              --node, "attic:27590", --node, "cellar:27590", --node, "garage:27590"]
    depends_on: [attic, cellar, garage]
    restart: unless-stopped
    networks: [cluster]
