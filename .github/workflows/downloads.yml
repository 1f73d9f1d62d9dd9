name: Downloads
on:
  push:
    tags: ["v[0-9]*"]

env:
  REPOSITORY: ${{ github.server_url }}/${{ github.repository }}
  REGISTRY: ghcr.io/${{ github.repository }}

jobs:
  images:
    strategy:
      matrix:
        runner: [ubuntu-24.04, ubuntu-24.04-arm]
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 45
    permissions:
      contents: read
      packages: write
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: docker/login-action@v4
        with:
          registry: ghcr.io
          username: ${{ github.actor }}
          password: ${{ github.token }}
      - run: python3 -m distribution.publish images "$GITHUB_REF_NAME" "$REPOSITORY" "$REGISTRY"

  release:
    needs: images
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    permissions:
      contents: write
      packages: write
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # the other tags decide whether this is the latest release
          persist-credentials: false
      - run: make dist ARGS="--registry $REGISTRY"
      - uses: docker/login-action@v4
        with:
          registry: ghcr.io
          username: ${{ github.actor }}
          password: ${{ github.token }}
      - run: python3 -m distribution.publish release "$GITHUB_REF_NAME" "$REPOSITORY" "$REGISTRY"
        env:
          GH_TOKEN: ${{ github.token }}
