# A holiday lowers the heating, and an alarm that nobody answers escalates.
agents:
  cal.house.family:
    zone: UTC
    steps:
      - set: home.bell
        delay: 2
      - set: home.siren
  cal.house.family.away:
    match: "Holiday*"
    dest: home.heating.mode
    value: away
    else: auto
values:
  home.bell:
    kind: switch
  home.siren:
    kind: switch
# $ kv cal add family Holiday today --for 2d
# $ kv wait home.heating.mode --equals away
# $ kv cal add family Pills now --alarm 0s
# $ kv wait home.bell --equals true
# $ kv wait home.siren --equals true
# $ kv cal ack
# $ kv wait home.siren --equals false
