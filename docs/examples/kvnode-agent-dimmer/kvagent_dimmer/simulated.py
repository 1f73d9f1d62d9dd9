"""A simulated dimmer box: ``kv agent simulate dimmer [PORT]``."""

from __future__ import annotations

import argparse
from contextlib import suppress

import anyio

from kvagent_dimmer.box import main

if __name__ == "__main__":
    parser = argparse.ArgumentParser(prog="kv agent simulate dimmer", description="Simulate a dimmer box.")
    parser.add_argument("port", nargs="?", type=int, default=7000, help="the TCP port (default 7000)")
    with suppress(KeyboardInterrupt):
        anyio.run(main, parser.parse_args().port)
