# A small working configuration for each way of using each kind of agent. `root` is the agent's own entry. Each item of
# `entries` is tried as the entry below it, together with those in `beside`. `values` are for attributes that take text.
- kind: battery
  entries: [{at: home.pack, sensors: home.bms, cells: 16, amp_hours: 100}]
- kind: cal
  root: {zone: UTC}
  entries: [{}, {url: "https://cal.example/a.ics"}, {url: "https://cal.example/", calendar: Family}]
  values: {steps: [{set: home.bell, value: true}]}
- kind: cal
  root: {zone: UTC}
  beside: {family: {url: "https://cal.example/a.ics"}}
  name: family.holiday
  entries: [{match: Holiday, dest: home.x}]
  values: {steps: [{set: home.bell, value: true}]}
- kind: dbus
  root: {bus: system}
  entries:
    - {mirror: true, dest: home.x}
    - {item: vebus/276/Mode, dest: home.x}
    - {item: vebus/276/Mode, src: home.y}
    - {publish: tank, values: {/Level: home.x}}
    - {systemd: web, dest: home.x, src: true}
    - {service: org.a, property: P, dest: home.x}
    - {service: org.a, call: C, dest: home.x}
    - {service: org.a, signal: S, dest: home.x}
  values: {values: {/Other: home.z}, constants: {/A: 1}}
- kind: ems
  root: {dest: home.ems}
  entries: [{type: grid, at: home.grid}]
- kind: ems
  root: {dest: home.ems}
  beside: {grid: {type: grid, at: home.grid}}
  entries:
    - {type: circuit, max_current: 16}
    - {type: pv, at: home.x, peak: 5000}
    - {type: battery, at: home.x, capacity: 10}
    - {type: battery, at: home.x, capacity: 10, control: power}
    - {type: car, at: home.x}
    - {type: load, at: home.x, profile: [100]}
    - {type: heat_pump, at: home.x, capacity: 10, max_power: 3000, heat_loss: 100}
- kind: esphome
  root: {host: porch.example, discovery: false}
  entries: [{entity: temp, dest: home.x}, {entity: relay, dest: home.x, src: true}]
- kind: gpio
  root: {chip: pinctrl}
  entries:
    - {line: 1, dest: home.x}
    - {line: 1, dest: home.x, mode: count}
    - {line: 1, dest: home.x, mode: count, rate: home.y}
    - {line: 1, dest: home.x, mode: button}
    - {line: 1, dest: home.x, mode: write, src: true}
    - {line: 1, dest: home.x, mode: write, src: true, fail_safe: false}
    - {line: 1, dest: home.x, mode: oneshot, src: true}
    - {line: 1, dest: home.x, mode: pulse, src: true}
    - {line: 1, dest: home.x, mode: pwm, src: true}
- kind: hass
  name: ":"
  entries: [{}]
- kind: hass
  beside: {adopted: {url: "http://hass.example:8123"}}
  name: adopted.x
  entries: [{entity: sensor.x, part: state, dest: home.x}, {entity: switch.x, part: state, dest: home.x, src: true}]
  values: {helpers: {input_boolean.a: home.a}, triggers: {a: {platform: device}}, device: {path: home.d}}
- kind: heat
  root: {dest: home.heat, outside: home.outside}
  beside: {floor: {type: circuit, at: home.floor}}
  entries: [{type: heat_pump, at: home.x}, {type: boiler, at: home.x}]
- kind: heat
  root: {dest: home.heat, outside: home.outside}
  beside: {floor: {type: circuit, at: home.floor}, pump: {type: heat_pump, at: home.pump}}
  entries: [{type: buffer, at: home.x}, {type: water, at: home.x}, {type: circuit, at: home.x}]
- kind: homekit
  name: ":"
  entries: [{}]
- kind: http
  entries:
    - {url: "http://plug.example/", dest: home.x}
    - {url: "http://plug.example/", dest: home.x, field: a, time: t}
    - {service: energy-charts, market: NL, dest: home.x}
    - {service: awattar-de, dest: home.x}
    - {service: tibber, dest: home.x}
    - {service: solcast, site: a-b, dest: home.x}
    - {service: forecast-solar, place: [50, 8], tilt: 30, azimuth: 180, peak: 5000, dest: home.x}
    - {service: open-meteo, place: [50, 8], dest: home.x}
- kind: inv
  entries: [{phone: phone-a, dest: home.x}, {owntracks: a, dest: home.x}, {value: home.y, dest: home.x}]
- kind: job
  root: {zone: UTC}
  entries: [{program: a, interval: 60}, {program: a, at: "03:00"}, {program: a, service: true}]
- kind: knx
  root: {host: gateway.example}
  entries:
    - {address: 1/2/3, dpt: "9.001", dest: home.x}
    - {address: 1/2/3, dpt: "1.001", src: home.y}
    - {address: 1/2/3, state_address: 1/2/4, dpt: "1.001", dest: home.x, src: true}
    - {address: 1/2/3, kind: cover, dest: home.x, src: true}
    - {address: 1/2/3, dpt: "1.001", dest: home.x, routing: true}
    - {light: {switch: 1/0/1}, dest: home.x, src: true}
  values: {address: 1/2/7, state_address: 1/2/8}
- kind: meter
  entries: [{port: /dev/ttyUSB0, dest: home.x}, {port: "meter.example:23", dest: home.x}]
- kind: modbus
  root: {host: meter.example}
  entries:
    - {register: 1, dest: home.x}
    - {register: 1, dest: home.x, register_type: input}
    - {register: 1, dest: home.x, register_type: coil, src: true}
    - {register: 1, dest: home.x, src: true}
    - {register: 1, src: home.y}
    - {register: 1, dest: home.x, port: /dev/ttyUSB0}
    - {sunspec: "103:W", dest: home.x}
    - {device: {title: T, manual: M, revision: "1", points: {p: {register: 1, write: true}}}, dest: home.x}
    - {device: {title: T, manual: M, revision: "1", points: {p: {register: 1, write: true}}}, dest: home.x, src: true}
  values: {writes: [{register: 2, expr: value}]}
- kind: mqtt
  entries:
    - {topic: a/b, dest: home.x}
    - {command_topic: a/c, src: home.y}
    - {topic: a/b, dest: home.x, command_topic: a/c, src: true}
    - {entity: {platform: switch, state_topic: a/b, command_topic: a/c}, dest: home.x, src: true}
    - {bridge: broker.example, topics: ["a/# in"]}
  values: {device: {id: a, path: home.d}, announced: {id: a, checksum: 1, since: 5}}
- kind: notify
  root: {zone: UTC}
  entries:
    - {ntfy: "https://ntfy.example/topic"}
    - {telegram: 123}
    - {gotify: "https://gotify.example"}
    - {webhook: "https://hook.example", errors: false}
    - {mail: a@mail.example, smtp: mail.example}
- kind: ocpp
  root: {listen: "127.0.0.1:8887"}
  entries: [{id: garage, dest: home.x}]
- kind: onewire
  root: {server: owserver.example}
  entries:
    - {device: 28.67452301EF00, dest: home.x}
    - {device: 29.67452301EF00, attr: PIO.3, dest: home.x, src: true}
  values: {device: 28.67452301EF01, set_alarm: "133333333"}
- kind: pid
  entries: [{input: home.x, goal: 20, output: home.y, kp: 1}, {input: home.x, goal: 20, output: home.y, kp: 1, kd: 1}]
- kind: rules
  root: {zone: UTC}
  entries:
    - {while: home.x, do: {home.y: true}}
    - {when: home.x, do: {home.y: true}}
    - {at: "07:00", do: {home.y: true}}
    - {compute: {home.y: home.x + 1}}
- kind: satellite
  root: {port: /dev/ttyUSB0}
  beside: {temp: {driver: adc, pin: 26, dest: home.temp}, pump: {driver: relay, pin: 2, dest: home.pump, src: true}}
  entries:
    - {driver: input, pin: 4, dest: home.x}
    - {driver: counter, pin: 4, dest: home.x}
    - {driver: relay, pin: 4, dest: home.x}
    - {driver: relay, pin: 4, dest: home.x, src: true}
    - {driver: pwm, pin: 4, src: home.y}
    - {driver: bme280, pin: 4, scl: 5, dest: home.x}
    - {driver: custom, module: level, pin: 4, dest: home.x}
    - {rule: below, input: temp, output: pump, limit: 5}
    - {rule: equal, input: temp, output: pump, limit: 5}
- kind: schedule
  name: ":"
  tree: {agent.ems.test: {dest: home.ems}, agent.ems.test.grid: {type: grid, at: home.grid}}
  entries: [{buy: 0.3}]
- kind: series
  entries:
    - {pattern: home.#}
    - {store: influx, url: "http://db.example:8428"}
    - {store: graphite, host: db.example}
    - {store: akumuli, host: db.example}
- kind: wago
  root: {host: wago.example, card: 1}
  entries:
    - {channel: 1, dest: home.x}
    - {channel: 1, dest: home.x, mode: count}
    - {channel: 1, dest: home.x, mode: count, rate: home.y}
    - {channel: 1, dest: home.x, mode: write, src: true}
    - {channel: 1, dest: home.x, mode: oneshot, src: true}
    - {channel: 1, dest: home.x, mode: pulse, src: true}
