title: inepro PRO380-Mod
kind: meter
manual: PRO380 user manual
revision: as the driver of mbmd uses it, 2026
notes: >
  Give the baud rate, parity and address that are set at the meter.
line: {baud: 9600}
defaults: {type: f32}
points:
  voltage.l1: {register: 0x5002, digits: 1, kind: voltage}
  voltage.l2: {register: 0x5004, digits: 1, kind: voltage}
  voltage.l3: {register: 0x5006, digits: 1, kind: voltage}
  current.l1: {register: 0x500C, digits: 3, kind: current}
  current.l2: {register: 0x500E, digits: 3, kind: current}
  current.l3: {register: 0x5010, digits: 3, kind: current}
  power.l1: {register: 0x5014, scale: 1000, digits: 1, kind: power}
  power.l2: {register: 0x5016, scale: 1000, digits: 1, kind: power}
  power.l3: {register: 0x5018, scale: 1000, digits: 1, kind: power}
  power: {register: 0x5012, scale: 1000, digits: 1, kind: power}
  frequency: {register: 0x5008, digits: 2, kind: frequency}
  energy: {register: 0x600C, digits: 3, kind: energy}
  exported: {register: 0x6018, digits: 3, kind: energy}
