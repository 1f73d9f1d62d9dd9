title: Vestel EVC04 and Webasto Unite
kind: wallbox
manual: EVC04 Modbus TCP/IP specification
revision: as the driver of evcc uses it, 2026
notes: >
  The box takes whole amperes. It falls back on its fail-safe current without a heartbeat, which the agent sends if it has commands.
line: {unit_id: 255}
defaults: {register_type: input, gap: 0}
keep_alive:
  - {register: 6000, value: 1, every: 3}
points:
  state: {register: 1001, kind: choice, table: {0: not charging, 1: charging}}
  connected: {register: 1004, expr: value >= 2, missing: 0xFFFF, kind: presence}
  current.l1: {register: 1008, scale: 0.001, kind: current}
  current.l2: {register: 1010, scale: 0.001, kind: current}
  current.l3: {register: 1012, scale: 0.001, kind: current}
  voltage.l1: {register: 1014, kind: voltage}
  voltage.l2: {register: 1016, kind: voltage}
  voltage.l3: {register: 1018, kind: voltage}
  power: {register: 1020, type: u32, kind: power}
  energy: {register: 1036, type: u32, scale: 0.1, kind: energy}
  limit:
    register: 5004
    register_type: holding
    kind: current
    min: 0
    max: 32
    write: true
    writes: [{register: 5004, expr: floor(value) if value >= 6 else 0}]
