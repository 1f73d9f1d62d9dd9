title: Victron MultiPlus and Quattro, through a GX device
kind: inverter
manual: CCGX-Modbus-TCP-register-list
revision: "3.00"
notes: >
  Modbus TCP has to be enabled at the GX device, which also lists the unit_id of each device; that of the inverter is often
  227, 228, 242 or 246. A setpoint falls back after a minute, so it is repeated. It counts only in external control, ESS mode 3.
  The GX device sends 0 for a value that it lacks, so a charge of 0 % may mean that there is no battery monitor.
line: {unit_id: 227}
defaults: {type: s16}
points:
  input.voltage.l1: {register: 3, type: u16, scale: 0.1, kind: voltage}
  input.voltage.l2: {register: 4, type: u16, scale: 0.1, kind: voltage}
  input.voltage.l3: {register: 5, type: u16, scale: 0.1, kind: voltage}
  input.frequency: {register: 9, scale: 0.01, kind: frequency}
  input.power.l1: {register: 12, scale: 10, kind: power}
  input.power.l2: {register: 13, scale: 10, kind: power}
  input.power.l3: {register: 14, scale: 10, kind: power}
  output.voltage.l1: {register: 15, type: u16, scale: 0.1, kind: voltage}
  output.frequency: {register: 21, scale: 0.01, kind: frequency}
  output.power.l1: {register: 23, scale: 10, kind: power}
  output.power.l2: {register: 24, scale: 10, kind: power}
  output.power.l3: {register: 25, scale: 10, kind: power}
  battery.voltage: {register: 26, type: u16, scale: 0.01, missing: 0, kind: voltage}
  battery.current: {register: 27, scale: 0.1, kind: current}
  battery.charge: {register: 30, type: u16, scale: 0.1, kind: battery}
  battery.soc: {register: 30, type: u16, scale: 0.1, kind: battery, heartbeat: 100, stale_after: 300}
  state:
    register: 31
    type: u16
    kind: choice
    table:
      0: "off"
      1: low power
      2: fault
      3: bulk
      4: absorption
      5: float
      6: storage
      7: equalize
      8: passthru
      9: inverting
      10: power assist
      11: power supply
      244: sustain
      252: external control
  mode:
    register: 33
    missing: 0
    type: u16
    kind: choice
    write: true
    table: {1: charger only, 2: inverter only, 3: "on", 4: "off"}
  setpoint.l1: {register: 37, kind: power, write: true, repeat: 20}
  setpoint.l2: {register: 40, kind: power, write: true, repeat: 20}
  setpoint.l3: {register: 41, kind: power, write: true, repeat: 20}
