# A Victron GX device, whose set-point falls back to 0 when the cluster is lost.
agents:
  dbus:
    bus: "mqtt:host=cerbo.lan"
values:
  home.battery.soc:
    kind: battery
    dbus:
      item: battery/512/Soc
  home.grid.target:
    kind: power
    set: true
    dbus:
      item: vebus/276/Hub4/L1/AcPowerSetpoint
      fail_safe: 0
# $ kv wait home.battery.soc
# $ kv set home.grid.target -- -1500
# $ kv wait home.grid.target --equals=-1500
# $ kv tree home
