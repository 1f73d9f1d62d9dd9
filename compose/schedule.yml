# Forecasts and the energy plan: --profile schedule
services:
  schedule:
    profiles: [schedule]
    build:
      context: ..
      target: agent
      args: {KIND: schedule}
    image: kvnode-schedule:local
    command: [agent, run, schedule, home,
              --node, "attic:27590", --node, "cellar:27590", --node, "garage:27590"]
    depends_on: [attic, cellar, garage]
    restart: unless-stopped
    networks: [cluster]
