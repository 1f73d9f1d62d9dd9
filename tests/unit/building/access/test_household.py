"""Rights that depend on what a device is."""

from __future__ import annotations

import pytest

from kvnode.building.access.household import refusal
from kvnode.core.path import Path
from kvnode.model.household import Household
from kvnode.model.points import Points
from kvnode.model.sources import Source, source_of
from kvnode.security.rights import Rights

DOOR = Path.parse("home.door")
COMMAND = Path.parse("home.door.set")


def house_with_entrance(kind: str) -> Household:
    points = Points()
    points.take(
        source_of(DOOR), Source("knx/house", Path.parse("agent.knx.house.door"), kind=kind, set=COMMAND).value()
    )
    points.take(Path.parse("@.about.home.door"), {"entrance": True})
    return Household(points)


@pytest.mark.parametrize(
    ("kind", "closing", "others"),
    [("cover", [0], [1, 50, 100, None]), ("lock", [True], [False, None]), ("switch", [], [True, False, 0, None])],
)
def test_a_child_without_entrances_may_close_one_but_not_open_it(kind: str, closing: list, others: list) -> None:
    household = house_with_entrance(kind)
    child = Rights((), is_child=True, opens_entrances=False)
    for value in closing:
        assert refusal(household, child, COMMAND, value) is None
    for value in others:
        assert refusal(household, child, COMMAND, value).endswith("which is an entrance")
        assert refusal(household, Rights((), is_child=True), COMMAND, value) is None
