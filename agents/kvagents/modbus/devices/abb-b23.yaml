title: ABB B23 and B24
kind: meter
manual: B series user manual
revision: as the driver of mbmd uses it, 2026
notes: >
  Give the baud rate, parity and address that are set at the meter.
defaults: {type: u32, missing: 0xFFFFFFFF}
points:
  voltage.l1: {register: 0x5B00, scale: 0.1, kind: voltage}
  voltage.l2: {register: 0x5B02, scale: 0.1, kind: voltage}
  voltage.l3: {register: 0x5B04, scale: 0.1, kind: voltage}
  current.l1: {register: 0x5B0C, scale: 0.01, kind: current}
  current.l2: {register: 0x5B0E, scale: 0.01, kind: current}
  current.l3: {register: 0x5B10, scale: 0.01, kind: current}
  power.l1: {register: 0x5B16, type: s32, missing: 0x7FFFFFFF, scale: 0.01, kind: power}
  power.l2: {register: 0x5B18, type: s32, missing: 0x7FFFFFFF, scale: 0.01, kind: power}
  power.l3: {register: 0x5B1A, type: s32, missing: 0x7FFFFFFF, scale: 0.01, kind: power}
  power: {register: 0x5B14, type: s32, missing: 0x7FFFFFFF, scale: 0.01, kind: power}
  frequency: {register: 0x5B2C, type: u16, missing: 0xFFFF, scale: 0.01, kind: frequency}
  energy: {register: 0x5000, type: u64, missing: 0xFFFFFFFFFFFFFFFF, scale: 0.01, kind: energy}
  exported: {register: 0x5004, type: u64, missing: 0xFFFFFFFFFFFFFFFF, scale: 0.01, kind: energy}
