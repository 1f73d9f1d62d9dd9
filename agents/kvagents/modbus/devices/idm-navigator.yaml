title: iDM heat pumps with Navigator 2.0 or 10
kind: heat pump
manual: Modbus TCP Navigator 2.0, document 812170
revision: Rev. 7
notes: >
  Enable Modbus TCP on the Navigator, under building management. Write the solar surplus, in watts, to surplus.
  The heat pump needs it refreshed, so the agent repeats it. It sends -1 for a value that it lacks. Outside and at the source, that
  is also a real temperature, and counts as one.
defaults: {type: f32, order: cdab}
points:
  surplus: {register: 74, scale: 1000, digits: 0, missing: -1, kind: power, write: true, repeat: 60}
  outside.temperature: {register: 1000, digits: 1, kind: temperature}
  error: {register: 1004, type: u16, digits: 0, missing: 0xFFFF, kind: count}
  mode:
    register: 1005
    missing: 0xFFFF
    type: u16
    kind: choice
    write: true
    table: {0: standby, 1: automatic, 2: away, 4: hot water, 5: heating and cooling}
  buffer.temperature: {register: 1008, digits: 1, missing: -1, kind: temperature}
  water.temperature.bottom: {register: 1012, digits: 1, missing: -1, kind: temperature}
  water.temperature.top: {register: 1014, digits: 1, missing: -1, kind: temperature}
  flow.temperature: {register: 1050, digits: 1, missing: -1, kind: temperature}
  return.temperature: {register: 1052, digits: 1, missing: -1, kind: temperature}
  source.temperature.in: {register: 1056, digits: 1, kind: temperature}
  source.temperature.out: {register: 1058, digits: 1, kind: temperature}
  state:
    register: 1090
    missing: 0xFFFF
    type: u16
    kind: choice
    table: {0: "off", 1: heating, 2: cooling, 4: hot water, 8: defrosting}
  heat.heating: {register: 1750, digits: 1, missing: -1, kind: energy}
  heat.water: {register: 1754, digits: 1, missing: -1, kind: energy}
  heat.power: {register: 1790, scale: 1000, digits: 0, missing: -1, kind: power}
  power: {register: 4122, scale: 1000, digits: 0, missing: -1, kind: power}
