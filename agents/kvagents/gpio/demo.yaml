# A pump's relay, which drops out when the cluster is lost, a float switch and a
# water meter.
agents:
  gpio:
    chip: pinctrl-rp1
values:
  home.pump:
    kind: switch
    set: true
    gpio:
      line: 17
      mode: write
      fail_safe: false
  home.flooded:
    kind: leak
    gpio:
      line: 27
      bias: up
      active_low: true
  home.water:
    gpio:
      line: 22
      mode: count
# $ kv wait home.water
# $ kv set home.pump on
# $ kv wait home.pump --equals true
# $ kv tree home
