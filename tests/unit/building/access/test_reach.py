"""The rules are searched only for a write that may reach a device, and each way to one counts at once."""

from __future__ import annotations

from typing import Any

import pytest

from bench.calls import Calls
from kvnode.building.access.household import refusal
from kvnode.core.path import Path
from kvnode.security.rights import Rights
from tests.unit.building.access.test_household import COMMAND, DOOR, house_with_entrance

STATUS = Path.parse("@.status.agent.rules.house")
CAUSE = Path.parse("mqtt.remote.button")
CHILD = Rights((), is_child=True, opens_entrances=False)


def status(**lists: Any) -> dict[str, Any]:
    return {"agent": "rules/house", "state": "running", **lists}


def effect(path: object) -> dict[str, Any]:
    return {"rule": "rules/house.open", "path": str(path), "sets": [[str(COMMAND), False]]}


@pytest.mark.parametrize(
    "way",
    [
        {"effects": [effect(CAUSE)]},
        {"openings": [effect(CAUSE)]},
        {"weeks": [{"path": str(CAUSE), "sets": [str(DOOR)]}]},
    ],
    ids=lambda way: next(iter(way)),
)
def test_a_new_way_to_a_device_counts_at_once(way: dict[str, Any]) -> None:
    household = house_with_entrance("lock")
    household.points.take(STATUS, status(effects=[effect("home.scene")]))
    assert refusal(household, CHILD, CAUSE) is None
    household.points.take(STATUS, status(**way))
    assert refusal(household, CHILD, CAUSE).endswith("which is an entrance")
    household.points.take(STATUS, None)
    assert refusal(household, CHILD, CAUSE) is None


def test_an_unrelated_write_costs_the_same_with_many_rules() -> None:
    def calls_with(rules: int) -> int:
        household = house_with_entrance("lock")
        household.points.take(STATUS, status(effects=[effect(f"home.scene{number}") for number in range(rules)]))
        assert refusal(household, CHILD, CAUSE) is None
        calls = Calls()
        with calls.counted():
            refusal(household, CHILD, CAUSE)
        return calls.count

    assert calls_with(100) == calls_with(1)
