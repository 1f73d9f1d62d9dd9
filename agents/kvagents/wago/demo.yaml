# A water meter, and a valve on a WAGO controller.
agents:
  wago:
    host: wago.lan
values:
  home.garden.water:
    wago:
      card: 1
      channel: 8
      mode: count
  home.garden.valve:
    kind: switch
    set: true
    wago:
      card: 2
      channel: 1
      mode: write
      fail_safe: false
# $ kv wait home.garden.water
# $ kv set home.garden.valve on
# $ kv wait home.garden.valve --equals true
# $ kv tree home
