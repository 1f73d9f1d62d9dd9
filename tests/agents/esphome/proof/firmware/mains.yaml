# ESPHome's own demo entities, and those that the demo lacks.
packages: [!include common.yaml]
esphome:
  devices: [{id: shed, name: Shed}]
demo:
api:
  actions:
    - action: water
      variables: {seconds: int}
      then:
        - homeassistant.event: {event: esphome.watered, data: {seconds: !lambda return to_string(seconds);}}
sensor:
  - {platform: template, name: Temperature, device_class: temperature, unit_of_measurement: "°F", accuracy_decimals: 1,
     lambda: return 70.7;, update_interval: 1s}
  - {platform: template, name: Temperature, device_id: shed, device_class: temperature, unit_of_measurement: "°C",
     accuracy_decimals: 1, lambda: return 4.2;, update_interval: 1s}
  - {platform: template, name: Probe, id: probe, update_interval: never}
binary_sensor:
  - {platform: template, name: Door, id: door, device_class: door}
switch:
  - {platform: template, name: Relay, optimistic: true}
  - {platform: template, name: Heater, optimistic: true}
  - {platform: template, name: Gate, turn_on_action: [homeassistant.event: {event: esphome.pulsed}]}
event:
  - {platform: template, name: Bell, id: bell, device_class: doorbell, event_types: [single, double]}
number:
  - platform: template
    name: Probe input
    min_value: -1
    max_value: 100
    step: 0.1
    optimistic: true
    set_action:
      - lambda: "id(probe).publish_state(x < 0 ? NAN : x);"
button:
  - platform: template
    name: Ring
    on_press:
      - event.trigger: {id: bell, event_type: double}
      - binary_sensor.template.publish: {id: door, state: true}
