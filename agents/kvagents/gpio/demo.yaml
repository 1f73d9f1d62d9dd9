# The house of kv demo --gpio.
hosts:
  attic: {gpio.sensors: {}}
  cellar: {node: {peer: "attic.lan:27590"}, gpio.pump: {}}
agents:
  gpio.sensors: {chip: "sim:127.0.0.1:21617"}
  gpio.pump: {chip: "sim:127.0.0.1:21617"}
values:
  home.pump: {kind: switch, set: true, gpio.pump: {line: relay, mode: write, fail_safe: false, fail_safe_after: 2, restore: true}}
  home.running: {kind: switch, gpio.sensors: {line: contact}}
  home.water: {gpio.sensors: {line: meter, mode: count}}
