title: Amperfied connect.home, connect.business and connect.solar
kind: wallbox
manual: Modbus TCP register layout of the connect series
revision: as the driver of evcc uses it, 2026
notes: >
  Enable Modbus TCP in the web interface. A limit below 6 A stops charging.
line: {unit_id: 255}
defaults: {register_type: input, gap: 0, write_function: 16}
points:
  state:
    register: 5
    kind: choice
    table: {2: "no vehicle, locked", 3: no vehicle, 4: "vehicle, locked", 5: vehicle, 6: "ready, locked", 7: charging, 8: derating, 9: error E, 10: error F, 11: error}
  connected: {register: 5, expr: 4 <= value <= 8, missing: [9, 10, 11, 0xFFFF], kind: presence}
  current.l1: {register: 6, scale: 0.1, kind: current}
  current.l2: {register: 7, scale: 0.1, kind: current}
  current.l3: {register: 8, scale: 0.1, kind: current}
  voltage.l1: {register: 10, kind: voltage}
  voltage.l2: {register: 11, kind: voltage}
  voltage.l3: {register: 12, kind: voltage}
  power: {register: 14, kind: power}
  energy: {register: 17, type: u32, scale: 0.001, kind: energy}
  limit: {register: 261, register_type: holding, scale: 0.1, kind: current, min: 0, max: 16, write: true}
