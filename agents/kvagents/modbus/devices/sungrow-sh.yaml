title: Sungrow SH hybrid inverters, with their meter and battery
kind: inverter
manual: Communication Protocol of Residential Hybrid Inverter
revision: V1.1.2, 2023-10-19
notes: >
  The LAN port of the inverter answers for all of this, a WiNet-S only with recent firmware. Power and current of the battery have
  a sign since firmware of 2024, positive while it is discharged; before, battery.charging tells the direction.
line: {baud: 9600}
defaults: {register_type: input, type: u32, order: cdab, max_registers: 100}
points:
  temperature: {register: 5007, type: s16, scale: 0.1, kind: temperature}
  pv.power: {register: 5016, kind: power}
  voltage.l1: {register: 5018, type: u16, scale: 0.1, kind: voltage}
  voltage.l2: {register: 5019, type: u16, scale: 0.1, kind: voltage}
  voltage.l3: {register: 5020, type: u16, scale: 0.1, kind: voltage}
  pv.energy: {register: 13002, scale: 0.1, kind: energy}
  load.power: {register: 13007, type: s32, missing: 0x7FFFFFFF, kind: power}
  grid.power: {register: 13009, type: s32, scale: -1, missing: 0x7FFFFFFF, kind: power}
  battery.charging: {register: 13000, type: bit, order: abcd, bit: 1, kind: running}
  battery.voltage: {register: 13019, type: u16, scale: 0.1, kind: voltage}
  battery.current: {register: 13020, type: s16, scale: 0.1, kind: current}
  battery.power: {register: 13021, type: s16, kind: power}
  battery.charge: {register: 13022, type: u16, scale: 0.1, kind: battery}
  battery.soc: {register: 13022, type: u16, scale: 0.1, kind: battery, heartbeat: 100, stale_after: 300}
  battery.energy.discharged: {register: 13026, scale: 0.1, kind: energy}
  battery.energy.charged: {register: 13040, scale: 0.1, kind: energy}
  grid.energy.import: {register: 13036, scale: 0.1, kind: energy}
  grid.energy.export: {register: 13045, scale: 0.1, kind: energy}
