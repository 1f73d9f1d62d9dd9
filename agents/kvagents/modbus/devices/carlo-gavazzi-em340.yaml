title: Carlo Gavazzi EM330, EM340, ET330, ET340
kind: meter
manual: EM300 Series and ET300 Series communication protocol
revision: Version 2 Revision 17, 2021-07-05
notes: >
  Meters leave the factory with 9600 baud, no parity and address 1. Values of 32 bits have their low word first.
line: {baud: 9600}
defaults: {register_type: input, type: s32, order: cdab, max_registers: 50}
points:
  voltage.l1: {register: 0x00, scale: 0.1, kind: voltage}
  voltage.l2: {register: 0x02, scale: 0.1, kind: voltage}
  voltage.l3: {register: 0x04, scale: 0.1, kind: voltage}
  current.l1: {register: 0x0C, scale: 0.001, kind: current}
  current.l2: {register: 0x0E, scale: 0.001, kind: current}
  current.l3: {register: 0x10, scale: 0.001, kind: current}
  power.l1: {register: 0x12, scale: 0.1, kind: power}
  power.l2: {register: 0x14, scale: 0.1, kind: power}
  power.l3: {register: 0x16, scale: 0.1, kind: power}
  power: {register: 0x28, scale: 0.1, kind: power}
  power_factor: {register: 0x31, type: s16, scale: 0.001, kind: power_factor}
  frequency: {register: 0x33, type: s16, scale: 0.1, kind: frequency}
  energy.import: {register: 0x34, scale: 0.1, kind: energy}
  energy.export: {register: 0x4E, scale: 0.1, kind: energy}
  energy: {register: 0x34, scale: 0.1, kind: energy}
  exported: {register: 0x4E, scale: 0.1, kind: energy}
