# A node whose only link is a serial line. In this folder, on the host at the far end of the cable:
#     SERIAL_PORT=/dev/serial0 docker compose up --build --detach
#     docker compose exec shed kv status
# A node at the near end needs the same `devices` and `group_add`, and the same address among its peers.
# docs/how-to/serial.md shows how to protect the line.
services:
  shed:
    build: ../../..
    image: kvnode:local
    environment:
      KVNODE_NAME: shed
      KVNODE_PEERS: serial:/dev/ttyUSB0?baud=115200
      KVNODE_DISCOVER: "false"
      KVNODE_LISTEN: 127.0.0.1:27590
    devices: ["${SERIAL_PORT:-/dev/ttyUSB0}:/dev/ttyUSB0"]
    group_add: ["${SERIAL_GROUP:-20}"]  # the port's group on the host: stat -c %g /dev/ttyUSB0
    network_mode: none
    volumes: ["shed:/var/lib/kvnode"]
    restart: unless-stopped

volumes:
  shed:
