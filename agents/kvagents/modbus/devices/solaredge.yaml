title: SolarEdge inverters, with their first meter
kind: inverter
manual: SunSpec Logging in SolarEdge Inverters, technical note
revision: Version 2.4, December 2021
notes: >
  Modbus TCP has to be enabled at the inverter, and takes one client at a time. Registers are those of the SunSpec models
  101 to 103 and 201 to 204. For other makes, use sunspec-inverter.
defaults: {missing: [65535, -32768], type: s16, expect: {register: 40069, values: [101, 102, 103]}}
points:
  current: {register: 40071, type: u16, scale_register: 40075, kind: current}
  voltage.l1: {register: 40079, type: u16, scale_register: 40082, kind: voltage}
  voltage.l2: {register: 40080, type: u16, scale_register: 40082, kind: voltage}
  voltage.l3: {register: 40081, type: u16, scale_register: 40082, kind: voltage}
  power: {register: 40083, scale_register: 40084, kind: power}
  frequency: {register: 40085, type: u16, scale_register: 40086, kind: frequency}
  energy: {register: 40093, type: u32, scale_register: 40095, missing: 0, scale: 0.001, kind: energy}
  dc.voltage: {register: 40098, type: u16, scale_register: 40099, kind: voltage}
  dc.power: {register: 40100, scale_register: 40101, kind: power}
  temperature: {register: 40103, scale_register: 40106, kind: temperature}
  state:
    register: 40107
    type: u16
    kind: choice
    table: {1: "off", 2: sleeping, 3: starting, 4: producing, 5: throttled, 6: stopping, 7: fault, 8: standby}
  meter.voltage.l1: {register: 40196, scale_register: 40203, kind: voltage, <<: &meter {expect: {register: 40188, values: [201, 202, 203, 204]}, optional: true}}
  meter.voltage.l2: {register: 40197, scale_register: 40203, kind: voltage, <<: *meter}
  meter.voltage.l3: {register: 40198, scale_register: 40203, kind: voltage, <<: *meter}
  meter.frequency: {register: 40204, scale_register: 40205, kind: frequency, <<: *meter}
  meter.power: {register: 40206, scale_register: 40210, scale: -1, kind: power, <<: *meter}
  meter.power.l1: {register: 40207, scale_register: 40210, scale: -1, kind: power, <<: *meter}
  meter.power.l2: {register: 40208, scale_register: 40210, scale: -1, kind: power, <<: *meter}
  meter.power.l3: {register: 40209, scale_register: 40210, scale: -1, kind: power, <<: *meter}
  meter.energy.export: {register: 40226, type: u32, scale_register: 40242, scale: 0.001, missing: 0, kind: energy, <<: *meter}
  meter.energy.import: {register: 40234, type: u32, scale_register: 40242, scale: 0.001, missing: 0, kind: energy, <<: *meter}
