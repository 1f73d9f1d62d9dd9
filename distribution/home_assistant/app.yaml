# make dist adds the version and any published image, and ships this file as config.yaml.
name: kvnode
slug: kvnode
description: A kvnode host with its MQTT broker and web page
arch: [aarch64, amd64]
startup: services
timeout: 60
# The app keeps running during a backup; state.py explains these.
backup: hot
backup_pre: /opt/kvnode/bin/python -m app.state
backup_exclude: [kvnode-live, kvnode/mqtt]
discovery: [mqtt]
services: ["mqtt:provide"]
ingress: true
panel_icon: mdi:file-tree
ports:
  1883/tcp: 1883
watchdog: tcp://[HOST]:[PORT:1883]
options:
  name: homeassistant
  peers: []
  logins: []
schema:
  name: str
  peers: [str]
  join_code: password?
  mosquitto: list(replace|restore)?
  logins:
    - username: str
      password: password
      password_pre_hashed: bool?
      kv: bool?
