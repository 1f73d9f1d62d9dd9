# PID control loops: --profile pid
services:
  pid:
    profiles: [pid]
    build:
      context: ..
      target: agent
      args: {KIND: pid}
    image: kvnode-pid:local
    command: [agent, run, pid, home,
              --node, "attic:27590", --node, "cellar:27590", --node, "garage:27590"]
    depends_on: [attic, cellar, garage]
    restart: unless-stopped
    networks: [cluster]
