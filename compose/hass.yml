# Values of the nodes for Home Assistant, which reads them from the broker: --profile mqtt --profile hass
services:
  hass:
    profiles: [hass]
    build:
      context: ..
      target: agent
      args: {KIND: hass}
    image: kvnode-hass:local
    command: [agent, run, hass, house,
              --node, "attic:27590", --node, "cellar:27590", --node, "garage:27590"]
    depends_on: [attic, cellar, garage]
    restart: unless-stopped
    networks: [cluster]
