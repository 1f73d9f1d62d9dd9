title: Webasto NEXT
kind: wallbox
manual: Modbus specification Webasto NEXT
revision: as the driver of evcc uses it, 2026
notes: >
  Enable the home energy management system in the set-up app. The box takes whole amperes, and needs a heartbeat, which the
  agent sends if it has commands.
line: {unit_id: 255}
defaults: {gap: 0}
keep_alive:
  - {register: 6000, value: 1, every: 3}
points:
  state: {register: 1000, kind: choice, table: {0: no vehicle, 1: vehicle, 3: charging, 4: paused, 7: error}}
  connected: {register: 1000, expr: value != 0, missing: [7, 0xFFFF], kind: presence}
  current.l1: {register: 1008, register_type: input, scale: 0.001, kind: current}
  current.l2: {register: 1010, register_type: input, scale: 0.001, kind: current}
  current.l3: {register: 1012, register_type: input, scale: 0.001, kind: current}
  power: {register: 1020, type: u32, kind: power}
  energy: {register: 1036, type: u32, scale: 0.001, kind: energy}
  limit:
    register: 5004
    write_function: 16
    kind: current
    min: 0
    max: 32
    write: only
    writes: [{register: 5004, expr: floor(value) if value >= 6 else 0}]
