site_name: kvnode
site_description: A masterless key-value store, with agents for a building
docs_dir: docs
strict: true
theme:
  name: material
  font: false          # nothing is fetched from elsewhere
  features: [navigation.tabs, navigation.sections, content.code.copy]
  palette:
    - media: "(prefers-color-scheme: light)"
      scheme: default
      toggle: { icon: material/weather-night, name: dark }
    - media: "(prefers-color-scheme: dark)"
      scheme: slate
      toggle: { icon: material/weather-sunny, name: light }
extra_css: [site.css]
plugins: [search]
hooks: [docs/navigation.py]
markdown_extensions:
  - admonition
  - attr_list
  - tables
  - toc: { permalink: true }
  - pymdownx.highlight
  - pymdownx.quotes: { callouts: true }   # `> [!WARNING]` is a box here and on GitHub
  - pymdownx.superfences
exclude_docs: |
  *.py
  examples/
validation:
  omitted_files: warn
  absolute_links: warn
  unrecognized_links: warn
  anchors: warn
nav:                     # tests/docs/test_parts.py checks that no other part depends on "The house"
  - Start:
      - Overview: index.md
      - Install: install.md
      - Concepts: concepts.md
      - Glossary: reference/glossary.md
      - Move from Home Assistant, evcc or Node-RED: how-to/move-from-home-assistant.md
  - The cluster:
      - Tutorial: store-tutorial.md
      - Set up:
          - Run nodes and agents: how-to/store.md
          - Set up three hosts: how-to/three-hosts.md
          - Try it in containers: how-to/try-containers.md
          - Live with containers: how-to/containers.md
          - Secure a cluster: how-to/secure.md
          - Link nodes over a serial line: how-to/serial.md
          - Hold only part of the tree: how-to/partial-replica.md
          - Connect a cabin or a boat: how-to/remote-sites.md
          - Move from moat-kv: how-to/move-from-moat.md
      - Use:
          - Write shell scripts: how-to/scripts.md
          - Use the Python client: how-to/python.md
          - Follow a part of the tree: how-to/follow.md
          - Conflicts and policies: how-to/conflicts.md
          - History and undo: how-to/history.md
          - Leases: how-to/leases.md
          - Check values: how-to/types.md
      - Explanation:
          - Replication: explanation/replication.md
          - Storage: explanation/store.md
          - Wrong clocks: explanation/clocks.md
          - What is promised, and how it is tested: explanation/promises.md
      - Reference:
          - Commands: reference/cli.md
          - Python client: reference/python.md
          - Paths and patterns: reference/paths.md
          - Values on the command line: reference/values.md
          - Formats of kv import: reference/import.md
          - Configuration: reference/config.md
          - Metrics: reference/metrics.md
          - Reserved subtrees: reference/subtrees.md
          - Error codes: reference/errors.md
          - Wire protocol: reference/wire.md
          - Serial link layer: reference/serial-link.md
          - Performance: reference/performance.md
          - A large building: reference/large-building.md
      - Internals:
          - Architecture: internals/architecture.md
          - State and invariants: internals/state.md
          - Replication rules: internals/rules.md
          - Trust: internals/trust.md
          - Testing: internals/testing.md
          - Debug a seed: internals/debug-a-seed.md
  - The agents:
      - Overview: agents/index.md
      - Guides: []       # docs/navigation.py adds the pages in docs/agents
      - How-to:
          - Try real hardware: how-to/real-hardware.md
          - Name and correct devices: how-to/devices.md
          - Recipes for rules: how-to/automate.md
          - Know who is at home: how-to/presence.md
          - See what your energy costs: how-to/energy-bill.md
          - Replace mosquitto: how-to/replace-mosquitto.md
          - Describe a Modbus device: how-to/describe-a-modbus-device.md
          - Connect an ESP32: how-to/connect-an-esp32.md
          - Write an agent: how-to/write-an-agent.md
          - Add a page: how-to/add-a-page.md
      - Explanation:
          - Who decides: explanation/who-decides.md
          - After an outage or an edit: explanation/outages.md
          - When a host dies: explanation/failover.md
      - Reference:
          - Points and commands: reference/points.md
          - What each client can do: reference/clients.md
          - Kinds of values: reference/kinds.md
          - The language of rules: reference/rules.md
          - MQTT in detail: reference/mqtt.md
          - KNX in detail: reference/knx.md
          - The web interface in detail: reference/web.md
          - Energy management in detail: reference/ems.md
          - HTTP API: reference/http.md
          - Attributes and commands: []
      - Internals:
          - Outputs: internals/outputs.md
          - Interrupted rules: internals/interruptions.md
          - The election: internals/election.md
          - Details of the agents: internals/agents.md
  - The house:
      - Tutorial: tutorial.md
      - How-to:
          - Run a house from one folder: how-to/house.md
          - Add a host to a house: how-to/add-a-host.md
          - Run a trial: how-to/trial.md
          - Reach it from outside: how-to/from-outside.md
          - Manage a Modbus inverter: how-to/energy-modbus.md
          - Manage a Victron system: how-to/energy-victron.md
          - Control a boiler: how-to/heating.md
          - Test a whole house: how-to/test-a-house.md
      - Reference:
          - House files: reference/house.md
      - Internals:
          - Laws and random houses: internals/laws.md
  - Maintenance:
      - Troubleshoot: how-to/troubleshoot.md
      - Back up and restore: how-to/back-up.md
      - Upgrade and downgrade: how-to/upgrade.md
      - Upgrade from before 1.0: how-to/upgrade-from-0.md
      - Check a cluster: how-to/check-a-cluster.md
      - Replace a dead disk: how-to/replace-a-disk.md
      - Recover a damaged store: how-to/recover-a-store.md
      - Reference:
          - Machines, ports and folders: reference/hosts.md
          - Compatibility: reference/compatibility.md
