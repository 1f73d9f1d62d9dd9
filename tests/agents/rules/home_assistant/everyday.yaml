# A configuration with the everyday forms. record.py plays everyday-day.txt to it in a real Home Assistant.
group:
  Family: [person.one, person.two]
  yard: [light.gate, light.path]

scene:
  - name: Late film
    entities:
      light.sofa: {state: "on", brightness: 51}
      switch.fountain: "off"

script:
  greet:
    sequence:
      - action: notify.phone
        data: {message: "Welcome, {{ who | default('stranger') }}", data: {tag: door}}
  airing:
    sequence:
      - {action: fan.turn_on, entity_id: fan.bath}
      - delay: "00:10"
      - {action: fan.turn_off, entity_id: fan.bath}

automation:
  - alias: All have left
    triggers: {trigger: state, entity_id: group.family, to: not_home, for: {minutes: 5}}
    actions: {action: homeassistant.turn_off, entity_id: group.yard}
  - alias: Arrival
    triggers: {trigger: state, entity_id: [person.one, person.two], to: home}
    actions:
      - {action: script.greet, data: {who: "{{ trigger.entity_id }}"}}
      - if: {condition: sun, after: sunset, after_offset: "-01:00:00"}
        then: {action: light.turn_on, entity_id: light.gate, data: {transition: 2}}
  - alias: Kiln has cooled
    triggers: {trigger: state, entity_id: sensor.kiln, from: firing, for: "00:20:00"}
    actions: {action: mqtt.publish, data: {topic: shed/chime, payload: cooled}}
  - alias: Kiln rests after firing
    triggers: {trigger: state, entity_id: sensor.kiln, from: firing, to: idle, for: "00:10:00"}
    actions: {action: button.press, entity_id: button.vent}
  - alias: Door was shut for long
    triggers: {trigger: state, entity_id: binary_sensor.bell, to: "on"}
    conditions: {condition: state, entity_id: binary_sensor.door, state: "off", for: "00:30:00"}
    actions: {action: notify.tablet, data: {message: A visitor}}
  - alias: Pond
    triggers: {trigger: time_pattern, hours: "/8"}
    conditions: {condition: time, after: "01:00"}
    actions: {action: switch.turn_on, entity_id: switch.pond}
  - alias: Filter
    triggers: {trigger: time_pattern, hours: "/10", minutes: 7}
    actions: {action: switch.turn_on, entity_id: switch.filter}
  - alias: Damp
    triggers:
      trigger: template
      value_template: "{{ states('sensor.inside') | float - states('sensor.outside') | float > 15 }}"
    actions: {action: script.turn_on, entity_id: script.airing}
  - alias: Remote
    triggers:
      - {trigger: event, event_type: remote, event_data: {key: 1}, id: film}
      - {trigger: event, event_type: remote, event_data: {key: 2}, id: read}
    actions:
      - choose:
          - conditions: {condition: trigger, id: film}
            sequence: {action: scene.turn_on, entity_id: scene.late_film}
          - conditions: {not: {condition: state, entity_id: media_player.tv, state: playing}}
            sequence:
              action: light.turn_on
              entity_id: light.sofa
              data: {brightness_pct: "{{ 100 - states('sensor.outside') | int }}"}
        default: {action: notify.phone, data: {message: Not during the film}}
  - alias: Door left open
    triggers: {trigger: state, entity_id: binary_sensor.door, from: "off", to: "on"}
    actions:
      - delay: {minutes: 3}
      - {condition: state, entity_id: binary_sensor.door, state: "on"}
      - repeat:
          count: 2
          sequence: {action: notify.phone, data: {message: "Door, call {{ repeat.index }}"}}
  - alias: Stairs
    triggers: {trigger: state, entity_id: binary_sensor.stairs, to: "on"}
    actions:
      if: "{{ now().hour < 12 }}"
      then: [{action: light.turn_on, entity_id: light.stairs}, {delay: 300}, {action: light.turn_off, entity_id: light.stairs}]
      else: {action: light.turn_on, entity_id: light.landing}
