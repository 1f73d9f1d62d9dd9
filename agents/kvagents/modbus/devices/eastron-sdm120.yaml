title: Eastron SDM120 and SDM230
kind: meter
manual: SDM120-Modbus and SDM230-Modbus protocol
revision: as the driver of mbmd uses it, 2026
notes: >
  Give the baud rate, parity and address that are set at the meter.
line: {baud: 2400}
defaults: {register_type: input, type: f32, max_registers: 80}
points:
  voltage: {register: 0, digits: 1, kind: voltage}
  current: {register: 6, digits: 3, kind: current}
  power: {register: 12, digits: 1, kind: power}
  frequency: {register: 70, digits: 2, kind: frequency}
  energy: {register: 72, digits: 3, kind: energy}
  exported: {register: 74, digits: 3, kind: energy}
