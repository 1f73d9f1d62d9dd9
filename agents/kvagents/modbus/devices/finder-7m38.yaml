title: Finder 7M.38
kind: meter
manual: Modbus communication protocol 7M.24 and 7M.38
revision: as the driver of mbmd uses it, 2026
notes: >
  Give the baud rate, parity and address that are set at the meter.
defaults: {register_type: input, type: f32}
points:
  voltage.l1: {register: 2500, digits: 1, kind: voltage}
  voltage.l2: {register: 2502, digits: 1, kind: voltage}
  voltage.l3: {register: 2504, digits: 1, kind: voltage}
  current.l1: {register: 2516, digits: 3, kind: current}
  current.l2: {register: 2518, digits: 3, kind: current}
  current.l3: {register: 2520, digits: 3, kind: current}
  power.l1: {register: 2530, digits: 1, kind: power}
  power.l2: {register: 2532, digits: 1, kind: power}
  power.l3: {register: 2534, digits: 1, kind: power}
  power: {register: 2536, digits: 1, kind: power}
  frequency: {register: 2584, digits: 2, kind: frequency}
  energy: {register: 2752, scale: 0.001, digits: 3, kind: energy}
  exported: {register: 2756, scale: 0.001, digits: 3, kind: energy}
