"""The implementation that the agents' ``list``, ``read`` and ``watch`` commands share."""

from __future__ import annotations

import json
from datetime import UTC, datetime

import pytest

from kvagents.framework.cli.console import Console
from kvagents.framework.cli.listing import listing, watching

pytestmark = pytest.mark.anyio

METERS = [
    {"name": "grid", "on": True, "power": 230, "seen": datetime(2026, 1, 31, tzinfo=UTC)},
    {"name": "shed", "on": None, "power": 0},
]


@listing({"METER": "name", "ON": "on", "POWER": lambda row: f"{row['power']} W"}, empty="no meters")
async def meters(console, count):
    return METERS[:count]


async def test_columns_pick_the_cells(capsys):
    await meters(Console(), count=2)
    assert capsys.readouterr().out == "METER  ON    POWER\ngrid   true  230 W\nshed   -     0 W\n"


async def test_a_text_replaces_an_empty_table(capsys):
    await meters(Console(), count=0)
    assert capsys.readouterr().out == "no meters\n"


async def test_machine_formats_print_whole_rows(capsys):
    console = Console()
    console.format = "jsonl"
    await meters(console, count=1)
    assert json.loads(capsys.readouterr().out) == METERS[0] | {"seen": {"$time": "2026-01-31T00:00:00Z"}}


async def test_ctrl_c_is_the_normal_end_of_a_watch_even_before_its_first_line(capsys):
    @watching
    async def watch(console, report, line):
        assert console.endless
        report((line, False), {"line": line})

    await watch(Console(), line=17)
    assert capsys.readouterr().out == "17  false\n"
