"""Finds the paths of configured outputs as the agents' planning does."""

from __future__ import annotations

import pytest

from kvagents.framework.running.survey import survey
from kvnode.core.path import Path
from kvnode.model.configured import configured_outputs

COIL = {"register": 0, "register_type": "coil"}


@pytest.mark.parametrize(
    ("shared", "own", "outputs"),
    [
        ({}, {"dest": "home.relay", "src": True}, ["home.relay"]),
        ({}, {"state": "home.relay", "src": "set.relay"}, ["home.relay"]),
        ({"dest": "home.board", "src": True}, {}, ["home.board.relay"]),
        ({"dest": "home.board", "src": True}, {"src": False}, []),
        ({"enabled": False}, {"dest": "home.relay", "src": True}, []),
        ({}, {"dest": "home.relay"}, []),
        ({}, {"dest": "home..", "src": True}, []),
    ],
)
def test_outputs_agree_with_the_plan(shared, own, outputs):
    root = Path.parse("agent.modbus.house")
    entries = {root: {"host": "meter.lan", **shared}, root / "relay": COIL | own}
    planned = [str(path) for path, source in survey(entries).points.items() if source.set is not None]
    assert [str(output.path) for output in configured_outputs(entries)] == outputs == planned


def test_a_path_at_which_an_entry_takes_commands_is_no_device():
    root = Path.parse("agent.onewire.attic")
    entries = {root: {"dest": "home.attic"}, root / "pump": {"attr": "PIO.1", "src": "home.attic.pump"}}
    assert list(configured_outputs(entries)) == []
