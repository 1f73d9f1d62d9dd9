# Copy the parts that you need into compose.override.yml, and run docker compose up --detach --wait.
# group_add takes the number of the device's group on this machine: stat -Lc %g DEVICE
services:
  # Pins.
  gpio:
    devices: [/dev/gpiochip0]
    group_add: ["997"]

  # A USB stick, here an RS-485 adapter. The agent's port is /dev/ttyUSB0, whichever number the machine gives it.
  modbus:
    devices: ["/dev/serial/by-id/usb-FTDI_FT232R_USB_UART-if00-port0:/dev/ttyUSB0"]
    group_add: ["20"]

  # A serial link to another node, after kv node install with --peer serial:/dev/serial0.
  node:
    devices: [/dev/serial0]
    group_add: ["20"]

  # Nightly backups on another disk.
  backup:
    command: [/mnt/usb]
    volumes: [{type: bind, source: /mnt/usb, target: /mnt/usb}]
