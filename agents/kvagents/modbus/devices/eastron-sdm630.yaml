title: Eastron SDM630-Modbus
kind: meter
manual: SDM630-Modbus MID V2 User Manual
revision: 2020 V1.1
notes: >
  Baud rate, parity and address are set at the meter. Power is positive for what is imported.
line: {baud: 9600}
defaults: {register_type: input, type: f32, max_registers: 80, digits: 3}
points:
  voltage.l1: {register: 0, kind: voltage, digits: 1}
  voltage.l2: {register: 2, kind: voltage, digits: 1}
  voltage.l3: {register: 4, kind: voltage, digits: 1}
  current.l1: {register: 6, kind: current}
  current.l2: {register: 8, kind: current}
  current.l3: {register: 10, kind: current}
  power.l1: {register: 12, kind: power, digits: 1}
  power.l2: {register: 14, kind: power, digits: 1}
  power.l3: {register: 16, kind: power, digits: 1}
  power: {register: 52, kind: power, digits: 1}
  power_factor: {register: 62, kind: power_factor}
  frequency: {register: 70, kind: frequency, digits: 2}
  energy.import: {register: 72, kind: energy}
  energy.export: {register: 74, kind: energy}
  energy: {register: 72, kind: energy}
  exported: {register: 74, kind: energy}
