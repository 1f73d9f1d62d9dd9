# One machine: its node, its nightly backup, and the agents and servers that COMPOSE_PROFILES names.
# docs/how-to/containers.md shows how to use it. Your own settings go into .env and compose.override.yml.
name: kvhost

# Each container mounts its folder at the path that it has on the machine. Docker would create a missing one for root.
x-folder: &folder {type: bind, bind: {create_host_path: false}}

# A server or an agent sees only its own folder, and never the node's socket, which gives all rights.
x-server: &server
  extends: &program {file: common.yml, service: program}
  depends_on: [node]

x-agent: &agent
  extends: *program
  depends_on:
    node: {condition: service_started}
    broker: &if-enabled {condition: service_started, required: false}

x-whole-folder: &whole-folder
  extends: *program
  read_only: true  # a file outside the machine's folder would end with the container
  working_dir: ${KV_DIR}
  volumes: [{<<: *folder, source: "${KV_DIR}", target: "${KV_DIR}"}]
  environment: &whole-folder-variables
    KV_NODE: unix:${KV_DIR}/kvnode/${KV_NAME}.sock
    XDG_CONFIG_HOME: ${KV_DIR}/config
    KV_LASTING_DIR: ${KV_DIR}
    TMPDIR: ${KV_DIR}

volumes:
  resolver:
  # Unlike a plain bind mount, this leaves out what is mounted below /run, such as the users' sessions.
  machine-run: {driver_opts: {type: none, device: /run, o: "bind,ro"}}

services:
  # Passes the machine's name servers on to the other containers.
  resolver:
    extends: &command {file: common.yml, service: command}
    entrypoint: [sh, /usr/local/bin/follow-resolv-conf]
    user: "65534:65534"
    read_only: true
    working_dir: /
    volumes: ["resolver:/var/lib/resolver", "/etc:/machine-etc:ro", "machine-run:/run:ro,nocopy"]
    healthcheck:
      test: [CMD, test, -w, /var/lib/resolver/resolv.conf]

  node:
    extends: {file: common.yml, service: "program-node${KV_IMAGE:+-pulled}"}
    depends_on: [resolver]
    working_dir: ${KV_DIR}/kvnode
    command: ["${KV_NAME}"]
    volumes: [{<<: *folder, source: "${KV_DIR}/kvnode", target: "${KV_DIR}/kvnode"}]
    environment:
      KVNODE_SOCKET: ${KV_DIR}/kvnode/${KV_NAME}.sock
    healthcheck:
      test: [CMD, python3, -ISc, "import os, socket; socket.socket(socket.AF_UNIX).connect(os.environ['KVNODE_SOCKET'])"]

  # The command kv, for a machine without Python: docker compose run --rm admin status
  admin:
    <<: *whole-folder
    extends: *command
    profiles: [admin]
    ipc: none  # leaves out /dev/shm, where files would not last either
    entrypoint: [kv]
    environment:
      <<: *whole-folder-variables
      COMPOSE_PROFILES: ${COMPOSE_PROFILES:-}
    restart: "no"
    healthcheck: {disable: true}
    logging: {driver: none}  # it prints codes and passwords

  backup:
    <<: *whole-folder
    entrypoint: [python3, -P, -m, kvhouse.upkeep.backup_service]
    depends_on: [node]

  # The servers, from kv mqtt install and kv web install.
  broker:
    <<: *server
    profiles: [broker]
    working_dir: &broker ${KV_DIR}/kvagents/mqtt
    volumes: [{<<: *folder, source: *broker, target: *broker}]

  web:
    <<: *server
    profiles: [web]
    working_dir: &web ${KV_DIR}/kvagents/web
    volumes: [{<<: *folder, source: *web, target: *web}]

  # These agents serve what is attached to this machine, so they have its name.
  gpio:
    <<: *agent
    profiles: [gpio]
    working_dir: &gpio ${KV_DIR}/kvagents/gpio-${KV_NAME}
    volumes: [{<<: *folder, source: *gpio, target: *gpio}]

  meter:
    <<: *agent
    profiles: [meter]
    working_dir: &meter ${KV_DIR}/kvagents/meter-${KV_NAME}
    volumes: [{<<: *folder, source: *meter, target: *meter}]

  onewire:
    <<: *agent
    profiles: [onewire]
    working_dir: &onewire ${KV_DIR}/kvagents/onewire-${KV_NAME}
    volumes: [{<<: *folder, source: *onewire, target: *onewire}]

  satellite:
    <<: *agent
    profiles: [satellite]
    working_dir: &satellite ${KV_DIR}/kvagents/satellite-${KV_NAME}
    volumes: [{<<: *folder, source: *satellite, target: *satellite}]

  # These agents are called house. The same one on a second machine is a standby.
  akumuli:
    <<: *agent
    profiles: [akumuli]
    working_dir: &akumuli ${KV_DIR}/kvagents/akumuli-house
    volumes: [{<<: *folder, source: *akumuli, target: *akumuli}]

  battery:
    <<: *agent
    profiles: [battery]
    working_dir: &battery ${KV_DIR}/kvagents/battery-house
    volumes: [{<<: *folder, source: *battery, target: *battery}]

  cal:
    <<: *agent
    profiles: [cal]
    working_dir: &cal ${KV_DIR}/kvagents/cal-house
    volumes: [{<<: *folder, source: *cal, target: *cal}]

  dbus:
    <<: *agent
    profiles: [dbus]
    working_dir: &dbus ${KV_DIR}/kvagents/dbus-house
    volumes: [{<<: *folder, source: *dbus, target: *dbus}]

  ems:
    <<: *agent
    profiles: [ems]
    working_dir: &ems ${KV_DIR}/kvagents/ems-house
    volumes: [{<<: *folder, source: *ems, target: *ems}]

  esphome:
    <<: *agent
    profiles: [esphome]
    working_dir: &esphome ${KV_DIR}/kvagents/esphome-house
    volumes: [{<<: *folder, source: *esphome, target: *esphome}]

  hass:
    <<: *agent
    profiles: [hass]
    working_dir: &hass ${KV_DIR}/kvagents/hass-house
    volumes: [{<<: *folder, source: *hass, target: *hass}]

  heat:
    <<: *agent
    profiles: [heat]
    working_dir: &heat ${KV_DIR}/kvagents/heat-house
    volumes: [{<<: *folder, source: *heat, target: *heat}]

  homekit:
    <<: *agent
    profiles: [homekit]
    working_dir: &homekit ${KV_DIR}/kvagents/homekit-house
    volumes: [{<<: *folder, source: *homekit, target: *homekit}]

  http:
    <<: *agent
    profiles: [http]
    working_dir: &http ${KV_DIR}/kvagents/http-house
    volumes: [{<<: *folder, source: *http, target: *http}]

  inv:
    <<: *agent
    profiles: [inv]
    working_dir: &inv ${KV_DIR}/kvagents/inv-house
    volumes: [{<<: *folder, source: *inv, target: *inv}]

  job:
    <<: *agent
    profiles: [job]
    working_dir: &job ${KV_DIR}/kvagents/job-house
    volumes: [{<<: *folder, source: *job, target: *job}]

  knx:
    <<: *agent
    profiles: [knx]
    working_dir: &knx ${KV_DIR}/kvagents/knx-house
    volumes: [{<<: *folder, source: *knx, target: *knx}]

  modbus:
    <<: *agent
    profiles: [modbus]
    working_dir: &modbus ${KV_DIR}/kvagents/modbus-house
    volumes: [{<<: *folder, source: *modbus, target: *modbus}]

  mqtt:
    <<: *agent
    profiles: [mqtt]
    working_dir: &mqtt ${KV_DIR}/kvagents/mqtt-house
    volumes: [{<<: *folder, source: *mqtt, target: *mqtt}]

  notify:
    <<: *agent
    profiles: [notify]
    working_dir: &notify ${KV_DIR}/kvagents/notify-house
    volumes: [{<<: *folder, source: *notify, target: *notify}]

  ocpp:
    <<: *agent
    profiles: [ocpp]
    working_dir: &ocpp ${KV_DIR}/kvagents/ocpp-house
    volumes: [{<<: *folder, source: *ocpp, target: *ocpp}]

  pid:
    <<: *agent
    profiles: [pid]
    working_dir: &pid ${KV_DIR}/kvagents/pid-house
    volumes: [{<<: *folder, source: *pid, target: *pid}]

  rules:
    <<: *agent
    profiles: [rules]
    # Rules switch devices off when they stop, so they stop before the agents of those devices.
    depends_on:
      node: {condition: service_started}
      dbus: *if-enabled
      broker: *if-enabled
      esphome: *if-enabled
      gpio: *if-enabled
      hass: *if-enabled
      http: *if-enabled
      knx: *if-enabled
      modbus: *if-enabled
      mqtt: *if-enabled
      ocpp: *if-enabled
      onewire: *if-enabled
      satellite: *if-enabled
      wago: *if-enabled
    working_dir: &rules ${KV_DIR}/kvagents/rules-house
    volumes: [{<<: *folder, source: *rules, target: *rules}]

  schedule:
    <<: *agent
    profiles: [schedule]
    working_dir: &schedule ${KV_DIR}/kvagents/schedule-house
    volumes: [{<<: *folder, source: *schedule, target: *schedule}]

  series:
    <<: *agent
    profiles: [series]
    working_dir: &series ${KV_DIR}/kvagents/series-house
    volumes: [{<<: *folder, source: *series, target: *series}]

  wago:
    <<: *agent
    profiles: [wago]
    working_dir: &wago ${KV_DIR}/kvagents/wago-house
    volumes: [{<<: *folder, source: *wago, target: *wago}]
