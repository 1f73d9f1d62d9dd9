# The house of kv demo --satellite.
hosts:
  attic: {satellite: {}}
agents:
  satellite.house.attic: {port: ttySIM, dest: home.attic, trial: 1}
  satellite.house.attic.temp: {driver: ds18b20, pin: 4, kind: temperature}
  satellite.house.attic.fan: {driver: relay, pin: 26, kind: switch}
  satellite.house.attic.cool: {rule: above, input: temp, limit: 20, output: fan}
