# A board with a thermometer, a relay, and a rule that the board runs by itself.
agents:
  satellite.house.attic:
    port: "/dev/ttyACM0"
    dest: home.attic
  satellite.house.attic.temp:
    driver: ds18b20
    pin: 4
    kind: temperature
  satellite.house.attic.fan:
    driver: relay
    pin: 26
    kind: switch
  satellite.house.attic.cool:
    rule: above
    input: temp
    limit: 25
    output: fan
# $ kv wait home.attic.temp
# $ kv tree home
