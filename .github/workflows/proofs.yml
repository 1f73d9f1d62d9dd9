name: Proofs
on:
  schedule:
    - cron: "17 1 * * 0"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  list:
    runs-on: ubuntu-24.04
    outputs:
      shards: ${{ steps.list.outputs.shards }}
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - id: list
        run: |
          shards=$(python3 -m distribution.shards)
          echo "shards=$shards" >> "$GITHUB_OUTPUT"

  shard:
    needs: list
    strategy:
      fail-fast: false
      matrix:
        shard: ${{ fromJSON(needs.list.outputs.shards) }}
    uses: ./.github/workflows/debian.yml
    with:
      command: make proofs SHARDS=${{ matrix.shard }}
