title: Heidelberg Energy Control
kind: wallbox
manual: EC ModBus register table
revision: "2021-02-22"
notes: >
  The DIP switches give the box its address, and make it a follower. Without requests for 15 s it falls back on
  failsafe_current. A limit below 6 A stops charging. With commands, the agent turns off the standby in which the box would not answer.
line: {baud: 19200, parity: E}
defaults: {register_type: input, gap: 0}
on_connect:
  - {register: 258, value: 4}  # no standby
points:
  state:
    register: 5
    kind: choice
    table:
      2: no vehicle, locked
      3: no vehicle
      4: vehicle, locked
      5: vehicle
      6: ready, locked
      7: charging
      8: derating
      9: error E
      10: error F
      11: error
  connected: {register: 5, expr: 4 <= value <= 8, missing: [9, 10, 11, 0xFFFF], kind: presence}
  current.l1: {register: 6, scale: 0.1, kind: current}
  current.l2: {register: 7, scale: 0.1, kind: current}
  current.l3: {register: 8, scale: 0.1, kind: current}
  temperature: {register: 9, type: s16, scale: 0.1, kind: temperature}
  voltage.l1: {register: 10, kind: voltage}
  voltage.l2: {register: 11, kind: voltage}
  voltage.l3: {register: 12, kind: voltage}
  power: {register: 14, kind: power}
  energy: {register: 17, type: u32, scale: 0.001, kind: energy}
  limit: {register: 261, register_type: holding, scale: 0.1, kind: current, min: 0, max: 16, write: true}
  failsafe_current: {register: 262, register_type: holding, scale: 0.1, kind: current, min: 0, max: 16, write: true}
