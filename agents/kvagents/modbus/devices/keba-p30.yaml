title: KEBA KeContact P30, c-series and x-series
kind: wallbox
manual: KeContact P30 Modbus TCP Programmers Guide
revision: V1.02
notes: >
  DIP switch DSW1.3 enables Modbus TCP on a c-series, the web interface on an x-series. The box answers for one value at a time.
  It reports voltages only while charging. A limit below 6 A disables the box, and any other enables it.
line: {unit_id: 255}
defaults: {type: u32, max_registers: 2, gap: 0}
points:
  state:
    register: 1000
    kind: choice
    table: {0: starting, 1: not ready, 2: ready, 3: charging, 4: error, 5: interrupted}
  cable:
    register: 1004
    kind: choice
    table: {0: none, 1: at the box, 3: locked at the box, 5: at the vehicle, 7: locked at the vehicle}
  connected: {register: 1004, expr: value >= 5, missing: 0xFFFFFFFF, kind: presence}
  error: {register: 1006, missing: 0xFFFFFFFF, kind: count}
  current.l1: {register: 1008, scale: 0.001, kind: current}
  current.l2: {register: 1010, scale: 0.001, kind: current}
  current.l3: {register: 1012, scale: 0.001, kind: current}
  power: {register: 1020, scale: 0.001, digits: 0, kind: power}
  energy: {register: 1036, scale: 0.0001, digits: 2, kind: energy}
  voltage.l1: {register: 1040, kind: voltage}
  voltage.l2: {register: 1042, kind: voltage}
  voltage.l3: {register: 1044, kind: voltage}
  current.allowed: {register: 1100, scale: 0.001, kind: current}
  limit:
    register: 5004
    type: u16
    scale: 0.001
    kind: current
    min: 0
    max: 63
    write: only
    writes:
      - {register: 5004, expr: value if value >= 6000 else None}
      - {register: 5014, expr: 1 if value >= 6000 else 0}
  enabled: {register: 5014, type: u16, table: {0: false, 1: true}, kind: switch, write: only}
