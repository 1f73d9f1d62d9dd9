"""The command: ``python -m bench.house.hotel``."""

from __future__ import annotations

import argparse
import itertools
import os
import sys
from pathlib import Path
from typing import Final

from bench.house.hotel.building import LARGE, SMALL
from bench.house.hotel.results import FILE, Case, tables
from bench.house.hotel.run import EVENTS, Order, carry_out
from bench.house.installation import RELEASE, install_commit, install_working_tree

HOME_ASSISTANT: Final = "home-assistant"


def main() -> int:
    """Measure, and print the tables of all results in the folder."""
    parser = argparse.ArgumentParser(prog="python -m bench.house.hotel", description="Measure the start of a hotel.")
    add = parser.add_argument
    add("folder", type=Path, help="keeps the houses, logs and results; use a new one after changing the code")
    add("--systems", nargs="+", default=["kvnode", HOME_ASSISTANT], help=f"kvnode, {HOME_ASSISTANT}, or a commit")
    add("--rooms", nargs="+", type=int, default=[SMALL, LARGE], help="the sizes, up to 199 (default 10 100)")
    add("--shares", nargs="+", type=float, default=[1.0, 0.2], help="each host's share of a core (default 1 0.2)")
    add("--events", nargs="*", choices=EVENTS, default=EVENTS, help="default all; with none, the houses are set up")
    add("--rounds", type=int, default=5, help="default 5; with 0, earlier results are printed")
    add("--limit", type=float, default=300, help="the seconds that a system gets to settle (default 300)")
    options = parser.parse_args()
    if not RELEASE.is_installed:
        parser.error("kvnode runs on Home Assistant's Python: run python -m tests.agents.hass.proof.install first")
    if os.geteuid():
        parser.error("it needs root, for CPU quotas and for a network of its own")
    folder = options.folder.resolve()
    folder.mkdir(parents=True, exist_ok=True)
    (folder / FILE).touch()
    cases = [Case(*choice) for choice in itertools.product(options.rooms, options.shares, options.systems)]
    for case in cases * options.rounds:
        sys.stderr.write(f"running {case}\n")
        python = None if case.system == HOME_ASSISTANT else _installed(case.system, folder)
        events = [event for event in options.events if python is not None or event == "boot"]
        carry_out(Order(case, python, events=events, limit_s=options.limit, folder=folder))
    print(tables(folder))
    return 0


def _installed(system: str, folder: Path) -> str:
    """Install a version of kvnode, once for all runs in a folder. Returns its interpreter."""
    note = folder / f"{system}.python"
    if not note.exists():
        python = install_working_tree() if system == "kvnode" else install_commit(system, f"kvnode-{system}")
        note.write_text(str(python))
    return note.read_text()


if __name__ == "__main__":
    sys.exit(main())
