# The house of kv demo --dbus.
hosts:
  attic: {dbus.cerbo: {}}
agents:
  dbus.cerbo: {bus: "tcp:host=127.0.0.1,port=27596", dest: home.victron}
  dbus.cerbo.grid: {item: vebus/276/Hub4/L1/AcPowerSetpoint, src: home.grid.set, fail_safe: 0, fail_safe_after: 1}
