# One program stands for any number of boards: it takes its port and MAC address, and so its name, from the environment.
esphome:
  name: porch
  friendly_name: Porch
  name_add_mac_suffix: true
  area: Garden
  includes: [hardware.h]
  compile_process_limit: 2
  build_flags: ["-O0", "-Wl,--wrap=_ZN7esphome19get_mac_address_rawEPh"]
  on_boot:
    priority: 800
    then:
      - lambda: id(server).set_port(atoi(getenv("BOARD_PORT")));
host:
logger: {level: INFO}
api: {id: server, reboot_timeout: 0s}
