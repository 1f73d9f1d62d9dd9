name: Gate
on: [push, pull_request]

permissions:
  contents: read

concurrency:
  group: gate-${{ github.ref }}
  cancel-in-progress: true

jobs:
  stages:
    strategy:
      fail-fast: false
      matrix:
        stages:
          - lint types contracts javascript dockerfile workflows
          - firmware test lowest newest
          - firmware slow
    uses: ./.github/workflows/debian.yml
    with:
      command: bash .ci/run packages setup ${{ matrix.stages }}
