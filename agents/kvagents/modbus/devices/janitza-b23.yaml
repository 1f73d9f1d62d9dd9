title: Janitza B23 and B24
kind: meter
manual: B2x series user manual
revision: as the driver of mbmd uses it, 2026
notes: >
  Give the baud rate, parity and address that are set at the meter.
defaults: {type: f32}
points:
  voltage.l1: {register: 0x4A38, digits: 1, kind: voltage}
  voltage.l2: {register: 0x4A3A, digits: 1, kind: voltage}
  voltage.l3: {register: 0x4A3C, digits: 1, kind: voltage}
  current.l1: {register: 0x4A44, digits: 3, kind: current}
  current.l2: {register: 0x4A46, digits: 3, kind: current}
  current.l3: {register: 0x4A48, digits: 3, kind: current}
  power.l1: {register: 0x4A4C, digits: 1, kind: power}
  power.l2: {register: 0x4A4E, digits: 1, kind: power}
  power.l3: {register: 0x4A50, digits: 1, kind: power}
  power: {register: 0x4A52, digits: 1, kind: power}
  frequency: {register: 0x4A6A, digits: 2, kind: frequency}
  energy: {register: 0x4A7C, scale: 0.001, digits: 3, kind: energy}
  exported: {register: 0x4A84, scale: 0.001, digits: 3, kind: energy}
