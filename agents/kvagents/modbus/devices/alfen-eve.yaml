title: Alfen Eve Single and Double
kind: wallbox
manual: Modbus Slave TCP/IP for the NG9xx platform
revision: as the driver of evcc uses it, 2026
notes: >
  Needs the licence for active load balancing, with an energy management system as its source. The second socket is unit 2.
  A limit is valid for a limited time, so the agent repeats it.
defaults: {type: f32}
points:
  state: {register: 1201, type: text, length: 5, kind: text}
  connected: {register: 1201, type: u16, expr: 66 <= value // 256 <= 68, missing: 0xFFFF, kind: presence}  # the letters B to D
  voltage.l1: {register: 306, digits: 1, kind: voltage}
  voltage.l2: {register: 308, digits: 1, kind: voltage}
  voltage.l3: {register: 310, digits: 1, kind: voltage}
  current.l1: {register: 320, digits: 2, kind: current}
  current.l2: {register: 322, digits: 2, kind: current}
  current.l3: {register: 324, digits: 2, kind: current}
  power: {register: 344, digits: 0, kind: power}
  energy: {register: 374, type: f64, scale: 0.001, digits: 3, kind: energy}
  limit: {register: 1210, digits: 1, kind: current, min: 0, max: 32, write: true, repeat: 25}
  phases: {register: 1215, type: u16, missing: 0xFFFF, kind: count, min: 1, max: 3, write: true}
