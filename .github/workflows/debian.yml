name: Run a command on Debian 12
on:
  workflow_call:
    inputs:
      command:
        type: string
        required: true

jobs:
  run:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    container:
      image: debian:12
      # Tests make network namespaces and containers, and expect that orphaned processes are reaped.
      options: --privileged --init
    env:
      DEBIAN_FRONTEND: noninteractive
      LANG: C.UTF-8
    steps:
      - name: Install git, make and Python
        run: |
          apt-get update -q
          apt-get install -q -y --no-install-recommends ca-certificates git make python3-venv
          git config --system --add safe.directory '*'
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # some tests build earlier releases
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v3
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
          generate-run-shell: false
      - run: ${{ inputs.command }}
