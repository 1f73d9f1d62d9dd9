# Jobs, with the programs in ./programs: --profile job
services:
  job:
    profiles: [job]
    build:
      context: ..
      target: agent
      args: {KIND: job}
    image: kvnode-job:local
    command: [agent, run, job, house, --zone, Europe/Berlin, --programs, /programs,
              --node, "attic:27590", --node, "cellar:27590", --node, "garage:27590"]
    volumes: ["job:/var/lib/kvagents", "../programs:/programs:ro"]
    hostname: job
    init: true
    depends_on: [attic, cellar, garage]
    restart: unless-stopped
    networks: [cluster]
volumes:
  job: {}
