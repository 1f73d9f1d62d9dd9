# A heat pump, a pellet boiler and a buffer, on a day in December.
agents:
  heat.home:
    dest: home.heating
    outside: home.outside.temp
  heat.home.pump:
    type: heat_pump
    at: home.heat_pump
    max: 60
  heat.home.pellet:
    type: boiler
    at: home.pellet
    max: 75
    below: 1
  heat.home.buffer:
    type: buffer
    at: home.buffer
  heat.home.water:
    type: water
    target: 55
    hygiene: 7d
  heat.home.rooms:
    type: circuit
    at: home.radiators
    room: home.living.temp
    times:
      mon-fri: "05:30-21:30"
      sat-sun: "07:00-23:00"
# $ kv agent simulate heat home &
# $ kv wait home.outside.temp
# $ kv wait home.heating.level
# $ kv heat why home
