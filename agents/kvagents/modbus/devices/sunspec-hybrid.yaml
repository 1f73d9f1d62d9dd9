title: SunSpec hybrid inverter with meter and battery, as laid out by Fronius GEN24
kind: inverter
manual: SunSpec information models 124, 160 and 201 to 204
revision: as published with pysunspec2 1.3.7
notes: >
  Enable Modbus TCP with the model type "int + SF", and allow control and charging from the grid. The meter is unit 200.
  Other layouts are refused; use sunspec-inverter, sunspec-meter and sunspec-battery for them.
points:
  battery.soc:
    register: 40351
    scale_register: 40365
    missing: 65535
    expect: {register: 40343, values: [124]}
    kind: battery
    heartbeat: 100
    stale_after: 300
groups:
  meter:
    unit_id: 200
    read:
      model: {register: 40069}
      watts: {register: 40087, type: s16, missing: -32768}
      sf: {register: 40091, type: s16, missing: -32768}
    check: 201 <= model <= 204
    values:
      grid.power: {expr: watts * 10 ** sf, digits: 0, kind: power}
  trackers:
    # Two PV strings, then the battery as two more: charging and discharging. An idle tracker may say 65535.
    read:
      model: {register: 40253}
      sf: {register: 40257, type: s16}
      count: {register: 40261}
      pv1: {register: 40274}
      pv2: {register: 40294}
      charging: {register: 40314}
      discharging: {register: 40334}
    check: model == 160 and count == 4
    values:
      pv.power: {expr: (pv1 % 65535 + pv2 % 65535) * 10 ** sf, digits: 0, kind: power}
      battery.power: {expr: (discharging % 65535 - charging % 65535) * 10 ** sf, digits: 0, kind: power}
  storage:
    read:
      model: {register: 40343}
      most: {register: 40345, missing: 65535}
      most_sf: {register: 40361, type: s16, missing: -32768}
      sf: {register: 40368, type: s16}
    check: model == 124
    values:
      battery.limit.charge: {expr: most * 10 ** most_sf, digits: 0, kind: power}
      battery.limit.discharge: {expr: most * 10 ** most_sf, digits: 0, kind: power}
    commands: {charge: battery.set.charge, discharge: battery.set.discharge, power: battery.set.power}
    contested: battery.set.contested
    device_timeout: 60
    after_timeout: self-consumption
    write:
      - {register: 40358, expr: 60}  # InOutWRte_RvrtTms; at 0 a crash would leave the battery locked
      # OutWRte and InWRte are the ends of a window, in percent of WChaMax. A negative one forces the other direction.
      - register: 40355
        type: s16
        expr: >-
          int(clamp((power if power != None else discharge if discharge != None else 1e9)
          / max(most * 10 ** most_sf, 1), -1, 1) * 10 ** (2 - sf))
      - register: 40356
        type: s16
        expr: >-
          int(clamp((-power if power != None else charge if charge != None else 1e9)
          / max(most * 10 ** most_sf, 1), -1, 1) * 10 ** (2 - sf))
      - {register: 40348, expr: 0 if charge == discharge == power == None else 3}  # StorCtl_Mod
