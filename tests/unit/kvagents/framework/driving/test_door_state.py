"""When a door of a relay and contacts may be pulsed, and how commands are compared with readings."""

from __future__ import annotations

from typing import Any

import pytest

from kvagents.framework import Failed
from kvagents.framework.driving.door_state import DoorState
from kvagents.framework.driving.group_reading import position_of
from kvagents.framework.planning.profiles import Profile, difference


@pytest.mark.parametrize(
    ("readings", "now", "goal", "reason"),
    [
        ([], 0, 0, "unknown"),
        ([(False, False)], 0, 0, "both of its contacts"),
        ([(False, True), (True, True)], 19, 0, "still opening"),
        ([(True, False), (True, True)], 19, 100, "still closing"),
        ([(True, False), (True, True)], 20, 0, "half way"),
        ([(False, True)], 0, 40, "open or closed"),
        ([(True, False)], 0, False, "open or closed"),
    ],
)
def test_a_refusal_says_why(readings: list[Any], now: float, goal: Any, reason: str) -> None:
    door = DoorState(20, contacts=2)
    for reading in readings:
        door.sense(reading, 0)
    door.end_travel(now)
    with pytest.raises(Failed, match=reason):
        door.needs_pulse(goal)


def test_blinds_are_at_an_end_only_if_all_are() -> None:
    assert [position_of(positions) for positions in ([0, 0], [0, 0, 1], [100, 100, 99], [0, 100])] == [0, 1, 99, 50]


@pytest.mark.parametrize("name", ["colour", ""])
@pytest.mark.parametrize("command", ["#ff0000", "#FF0000", [255, 0, 0]])
def test_a_colour_is_the_same_in_each_spelling(name: str, command: Any) -> None:
    orange = {"red": 255, "green": 90, "blue": 0}
    assert Profile(name).is_close(command, orange | {"green": 0})
    assert not Profile(name).is_close(command, orange)
    assert difference(command, orange).outcome == "adjusted"


@pytest.mark.parametrize(("command", "same", "other"), [(2, "2", "3"), ("on", True, False), ("21", 21.0, 22.0)])
def test_a_command_is_compared_in_the_type_of_the_reading(command: Any, same: Any, other: Any) -> None:
    assert Profile().is_close(command, same)
    assert not Profile().is_close(command, other)
