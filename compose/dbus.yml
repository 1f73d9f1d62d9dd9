# The D-Bus agent. Point it at a GX device with:
#   kv set agent.dbus.cerbo '{"bus": "mqtt:host=cerbo.lan", "dest": "home.victron"}'
services:
  dbus:
    profiles: [dbus]
    build:
      context: ..
      target: agent
      args: {KIND: dbus}
    image: kvnode-dbus:local
    command: [agent, run, dbus, cerbo,
              --node, "attic:27590", --node, "cellar:27590", --node, "garage:27590"]
    depends_on: [attic, cellar, garage]
    restart: unless-stopped
    networks: [cluster]
