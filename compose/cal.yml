# The calendar agent. For a CalDAV server or a feed, add --allow HOST and, if it needs a password, --secrets FILE.
services:
  cal:
    profiles: [cal]
    build:
      context: ..
      target: agent
      args: {KIND: cal}
    image: kvnode-cal:local
    command: [agent, run, cal, house,
              --node, "attic:27590", --node, "cellar:27590", --node, "garage:27590"]
    depends_on: [attic, cellar, garage]
    restart: unless-stopped
    networks: [cluster]
