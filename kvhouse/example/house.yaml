# The house of `make demo`. To try it, copy this file to an empty folder, and
# run there:
#
#   kv up --simulate    all agents on one host, with stand-ins for the devices
#
# To make it your own, change the hosts and the addresses, and leave out
# --simulate.

zone: Europe/Berlin

hosts:
  cellar:
    knx: {}
    rules: {}
    web:
      listen: "127.0.0.1:27580"
  attic:
    node:
      peer: "cellar.lan:27590"
    onewire: {}
    rules: {}  # on both hosts: one is active, and the other stands by

agents:
  knx:
    host: "127.0.0.1:3671"
  onewire:
    server: "127.0.0.1:4304"
    interval: 1

values:
  home.hall.motion:
    kind: motion
    name: Motion
    area: Hall
    knx:
      address: 3/0/1
  home.hall.lamp:
    kind: light
    name: Ceiling
    area: Hall
    set: true
    knx:
      address: 1/0/1
      state_address: 1/1/1
  home.living.lamp:
    kind: light
    name: Reading lamp
    area: Living room
    set: true
    knx:
      address: 1/0/2
      state_address: 1/1/2
  home.living.temp:
    kind: temperature
    name: Temperature
    area: Living room
    onewire:
      device: "28.67452301EF00"
      digits: 1
  home.roof.wind:
    kind: wind_speed
    name: Wind
    area: Roof
    knx:
      address: 4/0/2
  # A cover is closed at 0 and open at 100.
  home.roof.skylight:
    kind: cover
    name: Skylight
    area: Roof
    set: true
    knx:
      address: 2/0/1
      state_address: 2/1/1

rules:
  # The times are short for the demo. A real house would use 5 min and 15 min.
  hall:
    in: home.hall
    while: motion
    linger: 1 s
    do:
      lamp: true
    else:
      lamp: false
  storm:
    in: home.roof
    level: safety
    while: wind > 12
    until: wind < 8
    linger: 1 s
    do:
      skylight: 0
