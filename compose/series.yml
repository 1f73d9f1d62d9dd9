# The past of values, on a volume of its own: --profile series
services:
  series:
    profiles: [series]
    build:
      context: ..
      target: agent
      args: {KIND: series}
    image: kvnode-series:local
    command: [agent, run, series, house,
              --node, "attic:27590", --node, "cellar:27590", --node, "garage:27590"]
    volumes: ["series:/var/lib/kvagents"]
    depends_on: [attic, cellar, garage]
    restart: unless-stopped
    networks: [cluster]
volumes:
  series: {}
