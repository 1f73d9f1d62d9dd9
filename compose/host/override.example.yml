# The install commands pass devices in this way. To do so yourself, copy the parts that you need
# into compose.override.yml, and run docker compose up --detach --wait.
# group_add takes the number of the device's group on this machine: stat -Lc %g DEVICE

# With this and the two volumes, a container starts without its USB serial adapter, and opens it once it is plugged in.
x-usb-serial: &usb-serial
  volumes: ["devices:/dev:ro,nocopy", "terminals:/dev/pts:nocopy"]
  device_cgroup_rules: ["c 188:* rw", "c 166:* rw"]  # it sees all devices, but may open only ttyUSB and ttyACM
  group_add: ["20"]
  tmpfs: [/tmp]
  environment: {KV_HEALTH_FILE: /tmp/kv-health}  # its usual place is below /dev

volumes:
  # A bind mount would also pass the machine's terminals and shared memory.
  devices: {driver_opts: {type: none, device: /dev, o: "bind,ro"}}
  terminals: {driver_opts: {type: devpts, device: devpts, o: "newinstance,ptmxmode=666"}}

services:
  # Pins.
  gpio:
    devices: [/dev/gpiochip0]
    group_add: ["997"]

  # An RS-485 adapter on USB. Give the agent its name in /dev/serial/by-id.
  modbus: *usb-serial

  # A serial link to another node, after kv node install --peer serial:/dev/serial/by-id/NAME.
  node: *usb-serial

  # A built-in port, which is always there.
  meter:
    devices: [/dev/serial0]
    group_add: ["20"]

  # Nightly backups on another disk.
  backup:
    command: [/mnt/usb]
    volumes: [{type: bind, source: /mnt/usb, target: /mnt/usb}]
