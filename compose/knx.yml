# A simulated KNX installation, and the agent that brings it into the nodes: kv list home.knx
# docs/how-to/try-containers.md shows how to use a real gateway.
services:
  knx-gateway:
    profiles: [knx]
    image: kvnode-knx:local
    entrypoint: [/opt/kvnode/bin/python, -m, kvagents.knx.simulated, --host, 0.0.0.0]
    restart: unless-stopped
    networks: [cluster]

  # A KNX bus does not describe itself, so this configures a thermometer and a lamp, unless the agent has entries already.
  knx-entries:
    profiles: [knx]
    image: kvnode-knx:local
    environment: {KV_NODE: "unix:/run/kvnode/attic.sock"}
    entrypoint:
      - sh
      - -ec
      - |
        kv wait @.nodes.attic --timeout 2min
        if kv list agent.knx.house --pattern 'agent.knx.house.+.#' --template '{path}' | grep -q .; then exit; fi
        kv load - <<END
        agent.knx.house.outside: {address: 4/0/1, kind: temperature, dest: home.knx.outside}
        agent.knx.house.lamp: {address: 1/0/1, state_address: 1/1/1, kind: light, dest: home.knx.lamp, src: true}
        END
    volumes: ["sockets:/run/kvnode"]
    depends_on: [attic]
    network_mode: none

  knx:
    profiles: [knx]
    build:
      context: ..
      target: agent
      args: {KIND: knx}
    image: kvnode-knx:local
    command: [agent, run, knx, house, --host, knx-gateway,
              --node, "attic:27590", --node, "cellar:27590", --node, "garage:27590"]
    depends_on:
      attic: {condition: service_started}
      cellar: {condition: service_started}
      garage: {condition: service_started}
      knx-gateway: {condition: service_started}
      knx-entries: {condition: service_completed_successfully}
    restart: unless-stopped
    networks: [cluster]
