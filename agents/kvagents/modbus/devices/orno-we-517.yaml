title: ORNO OR-WE-516 and OR-WE-517
kind: meter
manual: Register description of the OR-WE series
revision: as the driver of mbmd uses it, 2026
notes: >
  Give the baud rate, parity and address that are set at the meter.
line: {baud: 9600}
defaults: {type: f32}
points:
  voltage.l1: {register: 0x000E, digits: 1, kind: voltage}
  voltage.l2: {register: 0x0010, digits: 1, kind: voltage}
  voltage.l3: {register: 0x0012, digits: 1, kind: voltage}
  current.l1: {register: 0x0016, digits: 3, kind: current}
  current.l2: {register: 0x0018, digits: 3, kind: current}
  current.l3: {register: 0x001A, digits: 3, kind: current}
  power.l1: {register: 0x001E, scale: 1000, digits: 1, kind: power}
  power.l2: {register: 0x0020, scale: 1000, digits: 1, kind: power}
  power.l3: {register: 0x0022, scale: 1000, digits: 1, kind: power}
  power: {register: 0x001C, scale: 1000, digits: 1, kind: power}
  frequency: {register: 0x0014, digits: 2, kind: frequency}
  energy: {register: 0x0108, digits: 3, kind: energy}
  exported: {register: 0x0110, digits: 3, kind: energy}
