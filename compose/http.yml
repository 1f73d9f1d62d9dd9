# The HTTP agent. It contacts nothing until entries below agent.http.web ask for it, and then only these hosts.
services:
  http:
    profiles: [http]
    build:
      context: ..
      target: agent
      args: {KIND: http}
    image: kvnode-http:local
    command: [agent, run, http, web, --allow, "api.energy-charts.info,api.forecast.solar,api.open-meteo.com",
              --node, "attic:27590", --node, "cellar:27590", --node, "garage:27590"]
    depends_on: [attic, cellar, garage]
    restart: unless-stopped
    networks: [cluster]
