title: Mennekes AMTRON Compact 2.0s and Start 2.0s
kind: wallbox
manual: AMTRON Compact 2.0s Modbus RTU specification
revision: as the driver of evcc uses it, 2026
notes: >
  Set the DIP switches for an energy manager. The box needs a heartbeat, which the agent sends if it has commands. A limit below 6 A
  withdraws the permission to charge.
line: {baud: 57600, stop_bits: 2, unit_id: 50}
defaults: {type: f32, gap: 0}
keep_alive:
  - {register: 0x0D00, value: 0x55AA, every: 5}
points:
  state:
    register: 0x0100
    type: u16
    kind: choice
    table: {0: starting, 1: no vehicle, 2: vehicle, 3: permitted, 4: ready, 5: charging, 6: error, 7: service}
  connected: {register: 0x0100, type: u16, expr: 2 <= value <= 5, missing: [0, 6, 7, 0xFFFF], kind: presence}
  current.l1: {register: 0x0500, digits: 2, kind: current}
  current.l2: {register: 0x0502, digits: 2, kind: current}
  current.l3: {register: 0x0504, digits: 2, kind: current}
  voltage.l1: {register: 0x0506, digits: 1, kind: voltage}
  voltage.l2: {register: 0x0508, digits: 1, kind: voltage}
  voltage.l3: {register: 0x050A, digits: 1, kind: voltage}
  power: {register: 0x0512, digits: 0, kind: power}
  energy: {register: 0x1000, digits: 3, kind: energy}
  limit:
    register: 0x0302
    kind: current
    min: 0
    max: 32
    write: only
    writes:
      - {register: 0x0302, type: f32, expr: value if value >= 6 else None}
      - {register: 0x0D05, expr: 1 if value >= 6 else 0}
