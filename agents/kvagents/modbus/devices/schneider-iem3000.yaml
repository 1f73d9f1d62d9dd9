title: Schneider Electric iEM3155, iEM3255 and iEM3355
kind: meter
manual: iEM3000 series user manual, DOCA0005
revision: as the driver of mbmd uses it, 2026
notes: >
  Give the baud rate, parity and address that are set at the meter.
defaults: {type: f32}
points:
  voltage.l1: {register: 0x0BD3, digits: 1, kind: voltage}
  voltage.l2: {register: 0x0BD5, digits: 1, kind: voltage}
  voltage.l3: {register: 0x0BD7, digits: 1, kind: voltage}
  current.l1: {register: 0x0BB7, digits: 3, kind: current}
  current.l2: {register: 0x0BB9, digits: 3, kind: current}
  current.l3: {register: 0x0BBB, digits: 3, kind: current}
  power.l1: {register: 0x0BED, scale: 1000, digits: 1, kind: power}
  power.l2: {register: 0x0BEF, scale: 1000, digits: 1, kind: power}
  power.l3: {register: 0x0BF1, scale: 1000, digits: 1, kind: power}
  power: {register: 0x0BF3, scale: 1000, digits: 1, kind: power}
  frequency: {register: 0x0C25, digits: 2, kind: frequency}
  energy: {register: 0x0C83, type: s64, scale: 0.001, kind: energy}
  exported: {register: 0x0C87, type: s64, scale: 0.001, kind: energy}
