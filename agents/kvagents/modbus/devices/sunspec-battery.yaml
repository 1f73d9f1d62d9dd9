title: SunSpec storage of any make
kind: battery
manual: SunSpec information models 124, 160, 713 and 802
revision: as published with pysunspec2 1.3.7
notes: >
  Commands need model 124; allow control at the inverter, and give src the same path as dest. Power comes from model 802, or else from
  trackers 3 and 4, which are charging and discharging at a Fronius GEN24. Compare it with the display, since other makes may have PV there.
points:
  soc: {sunspec: ["124:ChaState", "802:SoC", "713:SoC"], kind: battery, heartbeat: 100, stale_after: 300}
  voltage: {sunspec: ["802:V", "124:InBatV"], optional: true, kind: voltage}
  health: {sunspec: ["802:SoH", "713:SoH"], optional: true, kind: percent}
groups:
  flow:
    read:
      watts: {sunspec: "802:W", optional: true}
      charging: {sunspec: "160:3:DCW", optional: true}
      discharging: {sunspec: "160:4:DCW", optional: true}
      trackers: {sunspec: "160:1:N", optional: true}
      most_in: {sunspec: ["802:WChaRteMax", "124:WChaMax"], optional: true}
      most_out: {sunspec: ["802:WDisChaRteMax", "124:WChaMax"], optional: true}
    values:
      power:
        expr: watts if watts != None else (discharging or 0) - (charging or 0) if trackers == 4 else None
        digits: 0
        kind: power
      limit.charge: {expr: most_in, digits: 0, kind: power}
      limit.discharge: {expr: most_out, digits: 0, kind: power}
  storage:
    read:
      most: {sunspec: "124:WChaMax", optional: true}
    commands: {charge: set.charge, discharge: set.discharge, power: set.power}
    contested: set.contested
    device_timeout: 60
    after_timeout: self-consumption
    write:
      - {sunspec: "124:InOutWRte_RvrtTms", expr: 60}
      # The ends of a window, in percent of WChaMax. A negative one forces the other direction.
      - sunspec: "124:OutWRte"
        expr: 100 * clamp((power if power != None else discharge if discharge != None else 1e9) / max(most, 1), -1, 1)
      - sunspec: "124:InWRte"
        expr: 100 * clamp((-power if power != None else charge if charge != None else 1e9) / max(most, 1), -1, 1)
      - {sunspec: "124:StorCtl_Mod", expr: 0 if charge == discharge == power == None else 3}
