title: Seplos BMS V3
kind: battery
manual: BMS3.0 Modbus-RTU Protocol
revision: as described by marcelrv/seplosBMSv3
notes: >
  The first battery of a stack has unit_id 0. With several, the first one is the master of their line and leaves no room for
  another. Current is positive while charging, and power while discharging.
line: {baud: 19200, unit_id: 0}
defaults: {register_type: input, max_registers: 26, gap: 10, missing: 0xFFFF}
points:
  voltage: {register: 0x1000, scale: 0.01, kind: voltage}
  current: {register: 0x1001, type: s16, scale: 0.01, kind: current}
  capacity.left: {register: 0x1002, scale: 0.01, unit: Ah}
  capacity: {register: 0x1003, scale: 0.01, unit: Ah}
  charge: {register: 0x1005, scale: 0.1, kind: battery}
  soc: {register: 0x1005, scale: 0.1, kind: battery, heartbeat: 100, stale_after: 300}
  health: {register: 0x1006, scale: 0.1, kind: percent}
  cycles: {register: 0x1007, kind: count}
  cell.highest: {register: 0x100A, scale: 0.001, kind: voltage}
  cell.lowest: {register: 0x100B, scale: 0.001, kind: voltage}
repeat:
  - count: 16
    step: 1
    points:
      cell.{n}: {register: 0x1100, scale: 0.001, kind: voltage}
  - count: 4
    step: 1
    points:
      temperature.{n}: {register: 0x1110, scale: 0.1, offset: -273.15, digits: 1, missing: [0, 0xFFFF], kind: temperature}
groups:
  pack:
    read:
      centivolts: {register: 0x1000, register_type: input, missing: 0xFFFF}
      centiamps: {register: 0x1001, register_type: input, type: s16, missing: [0x7FFF, -0x8000]}
      discharge: {register: 0x100F, register_type: input, missing: 0xFFFF}
      charge: {register: 0x1010, register_type: input, missing: 0xFFFF}
    values:
      power: {expr: -centivolts * centiamps / 10000, digits: 0, kind: power}
      limit.charge: {expr: centivolts * charge / 100, digits: 0, kind: power}
      limit.discharge: {expr: centivolts * discharge / 100, digits: 0, kind: power}
