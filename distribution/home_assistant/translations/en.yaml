configuration:
  name:
    name: Node name
    description: Unique in the cluster. Choose it before the first start.
  peers:
    name: Other hosts
    description: Nodes to connect to, such as attic.lan:27590.
  join_code:
    name: Join code
    description: For a secured cluster, the code that "kv cluster invite homeassistant" prints. It is used once.
  mosquitto:
    name: Mosquitto
    description: '"replace" takes over the retained messages of the Mosquitto app, and "restore" gives them back. The documentation has the steps.'
  logins:
    name: MQTT logins
    description: User names and passwords for your devices. Home Assistant and its apps get theirs automatically.
network:
  1883/tcp: MQTT
