# The house of kv demo --cal.
hosts:
  attic: {cal: {}}
agents:
  cal.house.family: {zone: UTC, steps: [{set: home.bell, delay: 2}, {set: home.siren}]}
  cal.house.family.away: {match: "Holiday*", dest: home.heating.mode, value: away, else: auto}
values:
  home.bell: {kind: switch}
  home.siren: {kind: switch}
