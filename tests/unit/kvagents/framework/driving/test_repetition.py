"""An output with ``repeat`` across a restart of its agent."""

import pytest

from kvagents.framework.driving.machine import DeviceMachine
from tests.unit.kvagents.framework.driving.bench import relay


def written_after_restart(bench, **how):
    """The device has fallen back to its default in the meantime."""
    bench.run(5)
    bench.sent.clear()
    bench.state["on"] = 0
    bench.start(**how)
    bench.run(130)
    return bench.written


@pytest.mark.parametrize("reads_first", [False, True])
@pytest.mark.parametrize("answers", [False, True])
@pytest.mark.parametrize(
    "give",
    [
        lambda bench: bench.command(on=30),
        lambda bench: bench.command(on=30, lease_s=5000),
        lambda bench: bench.wish(on=30),
        lambda bench: bench.impose("on", 30),
    ],
    ids=["command", "lease", "wish", "safety hold"],
)
def test_a_value_is_still_repeated_after_a_restart(give, answers, reads_first):
    inverter = relay(value=0, repeat_s=60, answers=answers)
    give(inverter)
    inverter.run(1000)
    for _ in range(2):
        assert written_after_restart(inverter, reads_first=reads_first) == [30, 30, 30]


@pytest.mark.parametrize("author", ["eva", "eva [hold 3600]", "rules/house.hall [wish]"])
def test_a_command_that_came_during_the_restart_is_repeated_in_place_of_the_earlier_one(author):
    inverter = relay(value=0, repeat_s=60)
    inverter.wish(on=30)
    inverter.wishes.clear()
    inverter.put("on", 10, author, is_heard=False)
    assert written_after_restart(inverter) == [10, 10, 10]


def test_a_lease_that_has_ended_is_not_resumed():
    inverter = relay(value=0, repeat_s=60)
    inverter.command(on=30, lease_s=100)
    inverter.end_lease()
    assert written_after_restart(inverter) == []


def test_a_resumed_lease_still_ends():
    inverter = relay(value=0, repeat_s=60)
    inverter.command(on=30, lease_s=1000)
    written_after_restart(inverter)
    inverter.end_lease()
    inverter.run(1000)
    assert inverter.written == [30, 30, 30]


@pytest.mark.parametrize(("away_s", "repeated"), [(5, 30), (61, 5)])
def test_the_fail_safe_value_of_a_long_stop_is_repeated_in_place_of_the_command(away_s, repeated):
    inverter = relay(value=0, repeat_s=60, fail_safe=5)
    inverter.command(on=30)
    inverter.tell("on", DeviceMachine.leave)
    inverter.tell("on", DeviceMachine.accepted, 5)
    inverter.now += away_s
    assert written_after_restart(inverter) == [repeated] * 3


def test_a_command_that_came_too_late_ends_the_repetition():
    inverter = relay(value=0, repeat_s=60)
    inverter.command(on=30)
    inverter.put("on", 10, age_s=3600, is_heard=False)
    assert written_after_restart(inverter) == []


def test_the_command_of_a_controller_that_must_renew_it_is_not_resumed():
    inverter = relay(value=0, repeat_s=60, renew_within_s=100)
    inverter.command(on=30)
    inverter.run(200)
    assert written_after_restart(inverter) == []
