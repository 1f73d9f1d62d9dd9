title: Eastron SDM72D-M-2
kind: meter
manual: SDM72DM-V2 user manual
revision: as the driver of mbmd uses it, 2026
notes: >
  Give the baud rate, parity and address that are set at the meter.
line: {baud: 9600}
defaults: {register_type: input, type: f32, max_registers: 60}
points:
  voltage.l1: {register: 0, digits: 1, kind: voltage}
  voltage.l2: {register: 2, digits: 1, kind: voltage}
  voltage.l3: {register: 4, digits: 1, kind: voltage}
  current.l1: {register: 6, digits: 3, kind: current}
  current.l2: {register: 8, digits: 3, kind: current}
  current.l3: {register: 10, digits: 3, kind: current}
  power.l1: {register: 12, digits: 1, kind: power}
  power.l2: {register: 14, digits: 1, kind: power}
  power.l3: {register: 16, digits: 1, kind: power}
  power: {register: 52, digits: 1, kind: power}
  frequency: {register: 70, digits: 2, kind: frequency}
  energy: {register: 72, digits: 3, kind: energy}
  exported: {register: 74, digits: 3, kind: energy}
