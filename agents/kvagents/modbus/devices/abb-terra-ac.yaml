title: ABB Terra AC
kind: wallbox
manual: Terra AC charger Modbus communication
revision: as the driver of evcc uses it, 2026
notes: >
  Enable the secondary Modbus interface in TerraConfig. A limit below 6 A stops charging. The box counts only the energy of a session.
defaults: {type: u32, gap: 0}
points:
  state:
    register: 0x400C
    missing: 0xFFFFFFFF
    expr: >-
      "no vehicle" if value // 256 % 128 == 0 else "vehicle" if value // 256 % 128 < 4 else "charging" if value // 256 % 128 == 4
      else "stopped"
    kind: text
  connected: {register: 0x400C, expr: value // 256 % 128 != 0, missing: 0xFFFFFFFF, kind: presence}
  current.allowed: {register: 0x400E, scale: 0.001, kind: current}
  current.l1: {register: 0x4010, scale: 0.001, kind: current}
  current.l2: {register: 0x4012, scale: 0.001, kind: current}
  current.l3: {register: 0x4014, scale: 0.001, kind: current}
  voltage.l1: {register: 0x4016, scale: 0.1, kind: voltage}
  voltage.l2: {register: 0x4018, scale: 0.1, kind: voltage}
  voltage.l3: {register: 0x401A, scale: 0.1, kind: voltage}
  power: {register: 0x401C, kind: power}
  energy: {register: 0x401E, scale: 0.001, kind: energy}
  limit: {register: 0x4100, scale: 0.001, kind: current, min: 0, max: 32, write: only}
