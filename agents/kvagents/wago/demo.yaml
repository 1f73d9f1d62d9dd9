# The house of kv demo --wago.
hosts:
  shed: {wago.garden: {}}
agents:
  wago.garden: {host: "127.0.0.1:21995"}
values:
  garden.water: {wago.garden: {card: 1, channel: 8, mode: count}}
  garden.valve: {kind: switch, set: true, wago.garden: {card: 2, channel: 1, mode: oneshot, t_on: 3}}
