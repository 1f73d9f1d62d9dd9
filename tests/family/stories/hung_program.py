"""The process of the node and the rules hangs. It is restarted, an error says so, and the stairs are lit again."""

from __future__ import annotations

import signal

from tests.family.family import Family


def story(home: Family) -> None:
    home.signal_agent("rules", signal.SIGSTOP)
    home.check_passing("made no progress")

    home.zigbee["Hall motion"].report("msOccupancySensing", occupancy=1)
    home.check({"Hall motion": True, "Stairs lamp": True})

    home.zigbee["Hall motion"].report("msOccupancySensing", occupancy=0)
    home.check({"Hall motion": False, "Stairs lamp": False})
