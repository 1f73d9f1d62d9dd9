# yaml-language-server: $schema=house.schema.json
#
#   kv up .              runs this house, and prints a link to its web page
#   kv up . --simulate   runs it with stand-ins for all devices
#   kv plan .            checks the files, and shows what has changed
#   kv apply .           puts the changes into effect
#
# All *.yaml files in this folder are merged. Passwords go in secrets.yaml.

zone: ZONE

hosts:
  house:
    # To reach the page from a phone, and the MQTT broker from devices:
    # web:
    #   listen: "[::]:27580"
    # broker:
    #   listen: "[::]:1883"

agents:
  series:  # records values, for plots and for kv plan --since
    pattern: "home.#"
  # knx:
  #   host: knx.lan
  # modbus.house.meter:
  #   host: meter.lan

values:
  # These have no device yet. To try the rule, run: kv set home.hall.motion true
  # The page shows these two samples until the house has a real device.
  home.hall.motion:
    kind: motion
    name: Motion
    area: Hall
    initial: false
  home.hall.lamp:
    kind: light
    name: Ceiling
    area: Hall

  # To connect a value to a device, add its agent:
  # home.hall.temp:
  #   kind: temperature
  #   mqtt:
  #     topic: zigbee2mqtt/hall
  #     field: temperature
  # home.porch.lamp:
  #   kind: light
  #   set: true  # it takes commands
  #   knx:
  #     address: 1/0/1
  #     state_address: 1/1/1
  # home.grid.power:
  #   kind: power
  #   modbus.house.meter:
  #     register: 12
  #     register_type: input
  #     type: s32

rules:
  hall:
    in: home.hall
    while: motion
    linger: 5 s
    do:
      lamp: true
    else:
      lamp: false
