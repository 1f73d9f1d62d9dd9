# The things that the contract adds to the family's house. The shed's devices speak plain MQTT.
values:
  home.shed_fan: {name: Shed fan, kind: fan, set: true, hass: true, mqtt: {topic: shed/fan, command_topic: shed/fan/set}}
  home.shed_blind: {name: Shed blind, kind: cover, set: true, mqtt: {topic: shed/blind, command_topic: shed/blind/set}}
  home.shed_blind.stop: {kind: button, set: true, mqtt: {command_topic: shed/stop/set}}
  home.shed_climate:
    name: Shed climate
    kind: climate
    options: ["off", heat, cool, auto, heat_cool, dry, fan_only, emergency_heating, sleep]
    set: true
    hass: true
    mqtt: {topic: shed/mode, command_topic: shed/mode/set}
  home.shed_climate.setpoint: {kind: setpoint, set: true, hass: true, mqtt: {topic: shed/setpoint, command_topic: shed/setpoint/set}}
  home.shed_meter: {name: Shed meter, kind: power, hass: true, mqtt: {topic: shed/meter}}
  home.shed_radio:
    {name: Shed radio, type: gateway, role: setting, kind: switch, set: true, hass: true, mqtt: {topic: shed/radio, command_topic: shed/radio/set}}
  home.shed_gate: {name: Shed gate, type: door, travel: 3 s}
  home.shed_gate.relay: {kind: switch, set: true, mqtt: {topic: shed/relay, command_topic: shed/relay/set}}
  home.shed_gate.shut: {kind: open, mqtt: {topic: shed/contact}}
  home.wallbox: {name: Wallbox, type: charger}
  home.wallbox.enabled: {kind: switch, set: true, hass: true, mqtt: {topic: shed/wallbox, command_topic: shed/wallbox/set}}
  home.mower:
    {name: Mower, kind: choice, options: [dock, mow], set: true, hass: true, mqtt: {topic: shed/mower, command_topic: shed/mower/set}}
  home.ben: {name: Ben, type: person, kind: presence, hass: true, mqtt: {topic: shed/ben}}

  home.work_lamps: {name: Work lamps, members: [home.kitchen_lamp, home.garage.lamp]}
  home.night_blinds: {name: Night blinds, members: [home.bedroom_blind, home.shed_blind]}
  home.laundry: {name: Laundry, area: Cellar, kind: button}
  home.holiday: {name: Holiday, kind: switch, initial: false}
  home.den_week: {name: Den week, kind: week, unit: °C, step: 0.5, initial: "mon 06:00 21"}
  home.visits: {name: Visits, kind: count}

rules:
  laundry: {when: home.laundry, use: {plug: home.washer_plug.switch}, do: {plug: {expr: not plug}}}
