"""The table in the docstring of ``door_state``, and the codes of its refusals."""

import math

import pytest

from kvagents.framework.driving.door_state import DoorState
from kvagents.framework.errors import Failed


def to_close(door):
    try:
        return door.position, door.movement, door.needs_pulse(0)
    except Failed as error:
        return door.position, door.movement, error.code


def test_a_door_with_one_contact_opens_and_closes():
    door = DoorState(20, contacts=1)
    with pytest.raises(Failed, match=r"because its contact has not been read yet$"):
        door.needs_pulse(0)
    assert to_close(door) == (None, "stopped", "unavailable")
    door.sense([False], 0)
    for event, expected in [
        (lambda: door.pulsed(0), (0, "opening", "unavailable")),
        (lambda: door.sense([True], 1), (100, "opening", "unavailable")),
        (lambda: door.end_travel(20.9), (100, "opening", "unavailable")),
        (lambda: door.end_travel(21), (100, "stopped", True)),
        (lambda: door.pulsed(30), (100, "closing", False)),
        (lambda: door.sense([False], 45), (0, "stopped", False)),
    ]:
        assert not event()
        assert to_close(door) == expected
    assert door.arrives_by == math.inf


def test_a_second_pulse_starts_the_time_anew_and_a_door_that_stays_has_not_arrived():
    door = DoorState(20, contacts=1)
    door.resume(0, "opening", 5)
    assert door.arrives_by == 25
    door.pulsed(10)
    assert [door.end_travel(now) for now in (29, 30, 31)] == [False, True, False]


def test_a_door_half_way_takes_no_command_and_a_pulse_gives_it_no_direction():
    door = DoorState(20, contacts=2)
    door.resume("open", "stopped", 0)
    assert door.position is None
    door.sense([True, True], 0)
    door.pulsed(1)
    assert to_close(door) == (50, "stopped", "unavailable")
    with pytest.raises(Failed) as caught:
        door.needs_pulse(50)
    assert caught.value.code == "bad_value"
