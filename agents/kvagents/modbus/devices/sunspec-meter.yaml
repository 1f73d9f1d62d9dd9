title: SunSpec meters of any make
kind: meter
manual: SunSpec information models 201 to 214
revision: as published with pysunspec2 1.3.7
notes: >
  A meter behind a Fronius inverter is unit 200 or 240. Most makes count import as positive. SolarEdge does the opposite,
  so use solaredge for its meters.
points:
  power: {sunspec: "meter:W", kind: power}
  power.l1: {sunspec: "meter:WphA", kind: power}
  power.l2: {sunspec: "meter:WphB", kind: power}
  power.l3: {sunspec: "meter:WphC", kind: power}
  current.l1: {sunspec: "meter:AphA", kind: current}
  current.l2: {sunspec: "meter:AphB", kind: current}
  current.l3: {sunspec: "meter:AphC", kind: current}
  voltage.l1: {sunspec: "meter:PhVphA", kind: voltage}
  voltage.l2: {sunspec: "meter:PhVphB", kind: voltage}
  voltage.l3: {sunspec: "meter:PhVphC", kind: voltage}
  frequency: {sunspec: "meter:Hz", kind: frequency}
  energy: {sunspec: "meter:TotWhImp", scale: 0.001, kind: energy}
  exported: {sunspec: "meter:TotWhExp", scale: 0.001, kind: energy}
