"""A new status changes no verdict but those of the points that are said to be concerned."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta
from types import SimpleNamespace
from typing import Any

from hypothesis import given
from hypothesis import strategies as st

from kvnode.core.path import Path
from kvnode.data.subtrees import SOURCES
from kvnode.model.dependents import Dependents
from kvnode.model.points import Points
from kvnode.model.sources import STATUS, Source

NOW = datetime(2026, 3, 1, tzinfo=UTC)
ROOT = Path.parse("agent.knx.house")
ENTRIES = [ROOT, ROOT / "hall", ROOT / ("hall", "lamp"), ROOT / "gate"]
WRITTEN = SimpleNamespace(time=NOW - timedelta(seconds=30), author="knx/house", until=None, expired=False)
TIMES = st.sampled_from([NOW - timedelta(seconds=age_s) for age_s in (0, 60, 600)])
ROW = {"path": st.sampled_from(ENTRIES), "since": TIMES}
FIELDS = {
    "down": st.lists(st.fixed_dictionaries(ROW | {"quality": st.sampled_from(["lost", "unknown"])}), max_size=2),
    "remembered": st.lists(st.fixed_dictionaries(ROW | {"alone": st.booleans()}), max_size=2),
    "state": st.sampled_from(["running", "stopped"]),
    "since": TIMES,
    "seen": TIMES,
    "every": st.sampled_from([60, 10]),
}
EDITS = st.one_of([st.fixed_dictionaries({name: values}) for name, values in FIELDS.items()])


@given(st.lists(EDITS, max_size=6))
def test_other_points_keep_their_verdicts_and_deadlines(edits: list[dict[str, Any]]):
    points = Points()
    dependents = Dependents(points)
    for number, entry in enumerate(ENTRIES):
        dependents.take(SOURCES / ("home", number), Source("knx/house", entry, None).value(), NOW)
    status = {"state": "running", "seen": NOW, "every": 60, "down": []}
    for edit in ({}, *edits):
        verdicts = {path: points.judge(path, WRITTEN, NOW) for path in points.sources}
        deadlines = {path: points.next_change(path, WRITTEN, NOW) for path in points.sources}
        status = status | edit
        concerned = dependents.take(STATUS / ROOT[1:], status, NOW)
        for path in points.sources.keys() - concerned:
            assert points.judge(path, WRITTEN, NOW) == verdicts[path]
            assert points.next_change(path, WRITTEN, NOW) >= deadlines[path]
