# A lamp and a thermometer that speak MQTT.
values:
  home.hall.lamp:
    kind: light
    set: true
    mqtt:
      topic: lamp/state
      command_topic: lamp/set
  home.hall.temp:
    kind: temperature
    mqtt:
      topic: zigbee2mqtt/hall
      field: temperature
# $ kv set home.hall.lamp on
# $ kv wait home.hall.lamp --equals true
# $ kv tree home
