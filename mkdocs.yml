site_name: kvnode
site_description: Runs a house without a central server
docs_dir: docs
strict: true
theme:
  name: material
  font: false          # nothing is fetched from elsewhere
  features: [navigation.sections, content.code.copy]
  palette:
    - media: "(prefers-color-scheme: light)"
      scheme: default
      toggle: { icon: material/weather-night, name: dark }
    - media: "(prefers-color-scheme: dark)"
      scheme: slate
      toggle: { icon: material/weather-sunny, name: light }
plugins: [search]
hooks: [docs/navigation.py]
markdown_extensions:
  - admonition
  - attr_list
  - tables
  - toc: { permalink: true }
  - pymdownx.highlight
  - pymdownx.superfences
exclude_docs: |
  *.py
  examples/
validation:
  omitted_files: warn
  absolute_links: warn
  unrecognized_links: warn
  anchors: warn
nav:
  - Start: index.md
  - Install: install.md
  - Tutorial: tutorial.md
  - Tutorial for the store: store-tutorial.md
  - Concepts: concepts.md
  - Coming from Home Assistant, evcc or Node-RED: coming-from.md
  - Agents: []           # docs/navigation.py finds the pages in docs/agents
  - How-to:
      - Set up:
          - Keep a house in one file: how-to/house.md
          - Add or replace a host: how-to/add-a-host.md
          - Use the store without a house: how-to/store.md
          - Set up three hosts without a house: how-to/three-hosts.md
          - Secure a cluster: how-to/secure.md
          - Link nodes over a serial line: how-to/serial.md
          - Hold only part of the tree: how-to/partial-replica.md
      - Migrate:
          - Move from Home Assistant: how-to/move-from-home-assistant.md
          - Import automations: how-to/import-automations.md
          - Move from moat-kv: how-to/move-from-moat.md
          - Replace mosquitto: how-to/replace-mosquitto.md
      - Devices and automation:
          - Try real hardware: how-to/real-hardware.md
          - Run a trial: how-to/trial.md
          - Name and correct devices: how-to/devices.md
          - Automate a house: how-to/automate.md
          - Know who is at home: how-to/presence.md
          - Describe a Modbus device: how-to/describe-a-modbus-device.md
          - Connect an ESP32: how-to/connect-an-esp32.md
          - Manage a Modbus inverter: how-to/energy-modbus.md
          - Manage a Victron system: how-to/energy-victron.md
          - Control a boiler: how-to/heating.md
      - Values:
          - Conflicts and policies: how-to/conflicts.md
          - History and undo: how-to/history.md
          - Leases: how-to/leases.md
          - Check values: how-to/types.md
      - Maintain:
          - Check a cluster: how-to/check-a-cluster.md
          - Reach it from outside: how-to/from-outside.md
          - Back up and restore: how-to/back-up.md
          - Recover a damaged store: how-to/recover-a-store.md
          - Upgrade and downgrade: how-to/upgrade.md
      - Program:
          - Write shell scripts: how-to/scripts.md
          - Use the Python client: how-to/python.md
          - Follow a part of the tree: how-to/follow.md
          - Write an agent: how-to/write-an-agent.md
          - Test a whole house: how-to/test-a-house.md
          - Add a page: how-to/add-a-page.md
  - Reference:
      - Commands: reference/cli.md
      - Agents: []
      - Python client: reference/python.md
      - HTTP API: reference/http.md
      - Paths and patterns: reference/paths.md
      - Values on the command line: reference/values.md
      - Formats of kv import: reference/import.md
      - The house file: reference/house.md
      - Configuration: reference/config.md
      - Metrics: reference/metrics.md
      - Reserved subtrees: reference/subtrees.md
      - Points and commands: reference/points.md
      - Kinds of values: reference/kinds.md
      - Error codes: reference/errors.md
      - Wire protocol: reference/wire.md
      - Serial link layer: reference/serial-link.md
      - Performance: reference/performance.md
      - Compatibility: reference/compatibility.md
  - Explanation:
      - Replication: explanation/replication.md
      - How cost grows: explanation/growth.md
      - The store: explanation/store.md
      - Who decides: explanation/who-decides.md
      - When a host dies: explanation/failover.md
      - Wrong clocks: explanation/clocks.md
      - What is promised, and how it is tested: explanation/promises.md
  - Internals:
      - Architecture: internals/architecture.md
      - Replication rules: internals/rules.md
      - Outputs: internals/outputs.md
      - The election: internals/election.md
      - Meetings: internals/meetings.md
      - Trust: internals/trust.md
      - Debug a seed: internals/debug-a-seed.md
