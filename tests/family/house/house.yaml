# The family's house. The test adds the section `hosts`, and a line for each Zigbee device in zigbee.yaml.
zone: Europe/Berlin
address: 10.77.0.10

agents:
  mqtt: {}
  knx: {host: 10.77.0.100}
  esphome: {discovery: false}
  homekit: {doors: [home.front_lock.lock, home.garage.door]}
  notify.house.phone: {webhook: "http://10.77.0.100:8080/"}

values:
  home.garage: {name: Garage, area: Garage, esphome: {adopt_device: garage, host: 10.77.0.100}}
  home.stairs_lamp: {name: Stairs lamp, area: Hall, kind: light, set: true, knx: {address: 1/0/1, state_address: 1/1/1}}
  home.leave_button: {name: Leave button, area: Hall, kind: button, knx: {address: 3/0/1, dpt: "1.001"}}
  home.wake_up: {name: Wake up, area: Bedroom, kind: button}
