# Home Assistant with two kvnode hosts. Each host is a node, a broker and the hass agent.
#
#     docker compose up --build --detach
#
# Open http://127.0.0.1:8123 and add the MQTT integration with the broker "broker", port 1883, and no login. Both
# brokers answer to that name, and only on this project's network. Then publish a value, and stop one host:
#
#     docker compose exec attic kv set home.attic.temp 21.5
#     docker compose exec attic kv set @.about.home.attic.temp '{"kind": "temperature", "hass": true}'
#     docker compose stop attic attic-mqtt attic-hass
#
# This demo is not secured, so it publishes no port of a node or a broker.
name: kvnode-home-assistant

x-node: &node
  image: kvnode:local
  pull_policy: never
  restart: unless-stopped

x-broker: &broker
  <<: *node
  image: kvnode-mqtt:local
  networks:
    default: {aliases: [broker]}

x-hass: &hass
  <<: *node
  image: kvnode-hass:local

services:
  homeassistant:
    image: homeassistant/home-assistant:stable
    ports: ["127.0.0.1:8123:8123"]
    volumes: ["homeassistant:/config"]
    restart: unless-stopped

  attic:
    <<: *node
    build: ../../..
    environment: {KVNODE_NAME: attic, KVNODE_PEERS: "cellar:27590", KVNODE_INSECURE: "true"}
    volumes: ["attic:/var/lib/kvnode"]
  attic-mqtt:
    <<: *broker
    build: {context: ../../.., target: agent, args: {KIND: mqtt}}
    command: [mqtt, serve, --listen, "0.0.0.0:1883", --insecure, --node, "attic:27590"]
  attic-hass:
    <<: *hass
    build: {context: ../../.., target: agent, args: {KIND: hass}}
    command: [agent, run, hass, house, --node, "attic:27590"]

  cellar:
    <<: *node
    environment: {KVNODE_NAME: cellar, KVNODE_PEERS: "attic:27590", KVNODE_INSECURE: "true"}
    volumes: ["cellar:/var/lib/kvnode"]
  cellar-mqtt:
    <<: *broker
    command: [mqtt, serve, --listen, "0.0.0.0:1883", --insecure, --node, "cellar:27590"]
  cellar-hass:
    <<: *hass
    command: [agent, run, hass, house, --node, "cellar:27590"]

volumes:
  homeassistant:
  attic:
  cellar:
