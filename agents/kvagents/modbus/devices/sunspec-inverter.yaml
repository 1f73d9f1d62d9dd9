title: SunSpec inverters of any make
kind: inverter
manual: SunSpec information models 101 to 113, 160 and 701
revision: as published with pysunspec2 1.3.7
notes: >
  Enable Modbus TCP at the inverter. SMA answers as unit 126, and Kostal as unit 71 on port 1502. Values that an inverter lacks,
  such as those of further trackers, stay empty; points can leave them out.
defaults: {optional: true}
points:
  power: {sunspec: ["inverter:W", "701:W"], optional: false, kind: power}
  energy: {sunspec: ["inverter:WH", "701:TotWhInj"], missing: 0, scale: 0.001, kind: energy}
  current: {sunspec: ["inverter:A", "701:A"], kind: current}
  current.l1: {sunspec: ["inverter:AphA", "701:AL1"], kind: current}
  current.l2: {sunspec: ["inverter:AphB", "701:AL2"], kind: current}
  current.l3: {sunspec: ["inverter:AphC", "701:AL3"], kind: current}
  voltage.l1: {sunspec: ["inverter:PhVphA", "701:VL1"], kind: voltage}
  voltage.l2: {sunspec: ["inverter:PhVphB", "701:VL2"], kind: voltage}
  voltage.l3: {sunspec: ["inverter:PhVphC", "701:VL3"], kind: voltage}
  frequency: {sunspec: ["inverter:Hz", "701:Hz"], kind: frequency}
  temperature: {sunspec: ["inverter:TmpCab", "701:TmpCab"], kind: temperature}
  heat_sink.temperature: {sunspec: ["inverter:TmpSnk", "701:TmpSnk"], kind: temperature}
  dc.power: {sunspec: "inverter:DCW", kind: power}
  dc.voltage: {sunspec: "inverter:DCV", kind: voltage}
  state:
    sunspec: "inverter:St"
    kind: choice
    table: {1: "off", 2: sleeping, 3: starting, 4: producing, 5: throttled, 6: stopping, 7: fault, 8: standby}
  tracker.1.power: {sunspec: "160:1:DCW", kind: power}
  tracker.1.voltage: {sunspec: "160:1:DCV", kind: voltage}
  tracker.1.current: {sunspec: "160:1:DCA", kind: current}
  tracker.2.power: {sunspec: "160:2:DCW", kind: power}
  tracker.2.voltage: {sunspec: "160:2:DCV", kind: voltage}
  tracker.2.current: {sunspec: "160:2:DCA", kind: current}
  tracker.3.power: {sunspec: "160:3:DCW", kind: power}
  tracker.3.voltage: {sunspec: "160:3:DCV", kind: voltage}
  tracker.3.current: {sunspec: "160:3:DCA", kind: current}
  tracker.4.power: {sunspec: "160:4:DCW", kind: power}
  tracker.4.voltage: {sunspec: "160:4:DCV", kind: voltage}
  tracker.4.current: {sunspec: "160:4:DCA", kind: current}
