"""What an output with ``repeat`` or ``restore`` is sent after a restart of its agent or of its binding."""

import math
from dataclasses import replace

import pytest

from kvagents.framework.driving.machine import DeviceMachine
from tests.unit.kvagents.framework.driving.bench import RULE, Bench, relay
from tests.unit.kvagents.framework.driving.states import DOOR, SWITCH, with_rules


def restarted(bench, seconds=25):
    bench.sent.clear()
    bench.start()
    bench.run(seconds)
    return bench.written


@pytest.mark.parametrize(
    ("more", "command", "then", "written"),
    [
        ({}, {}, None, [5, 5, 5]),
        ({}, {"lease_s": 600}, None, [5, 5, 5]),
        ({}, {"lease_s": 600}, Bench.end_lease, []),
        ({}, {}, lambda bench: bench.command(age_s=100, on=6), []),
        ({}, {}, lambda bench: bench.impose("on", 1), [1, 1, 1]),
        ({}, {}, lambda bench: bench.tell("on", DeviceMachine.operated), []),
        ({"renew_within_s": 600}, {}, None, []),
        ({"opens_a_way": True}, {}, None, []),
    ],
)
def test_a_repetition_goes_on_unless_something_has_ended_it(more, command, then, written):
    bench = relay("power", 0, repeat_s=10, **more)
    bench.command(RULE, **command, on=5)
    if then is not None:
        then(bench)
    assert restarted(bench) == written


def test_the_fail_safe_value_is_repeated_and_the_command_before_it_does_not_return():
    bench = relay("power", 0, repeat_s=10, fail_safe=1)
    bench.command(on=5)
    bench.connect(False)
    bench.run(55)
    assert bench.written[-3:] == [1, 1, 1]
    assert restarted(bench) == [1, 1, 1]


def test_a_wall_switch_pauses_the_repetition_until_the_next_command():
    bench = relay("power", 0, repeat_s=10)
    bench.command(on=5)
    bench.tell("on", DeviceMachine.operated)
    bench.run(30)
    bench.command(on=6)
    bench.run(10)
    assert bench.sent == [(0, {"on": 5}), (31, {"on": 6}), (41, {"on": 6})]


def test_restore_brings_back_a_persons_value_without_a_command():
    bench = relay("power", 0, restore=True)
    bench.at_the_wall(on=7)
    bench.state["on"] = 0
    assert restarted(bench) == [7]


def rebind(bench):
    bench.sent.clear()
    part = bench.parts["on"]
    bench.tell("on", DeviceMachine.stop)
    assert bench.machine.start(part.key, part.traits, bench.records["on"]) is part
    if "on" in bench.tree:
        bench.tell("on", DeviceMachine.commanded, bench.tree["on"])
    bench.tell("on", DeviceMachine.caught_up)
    bench.report()
    bench.run(10)
    return bench.written


@pytest.mark.parametrize(
    ("described", "written"),
    [
        (SWITCH, []),
        (replace(SWITCH, resumes=True), [True]),
        (with_rules(SWITCH, restore=True), []),
        (replace(with_rules(SWITCH, restore=True), is_read=False), [True]),
    ],
)
def test_a_new_binding_sets_a_device_again_that_may_have_lost_its_value_unseen(described, written):
    bench = Bench(described, on=False)
    bench.command(on=True)
    bench.run(0.5)
    assert rebind(bench)[:1] == written


def test_a_lease_that_has_vanished_during_the_stop_of_a_binding_has_ended():
    bench = relay(fail_safe=False)
    bench.command(RULE, lease_s=600, on=True)
    del bench.tree["on"]
    assert rebind(bench) == [False]


def test_a_door_that_is_being_written_at_the_stop_is_not_written_again():
    bench = Bench(DOOR, on=0)
    bench.put("on", 100)
    assert bench.tell("on", DeviceMachine.next).is_recorded_first
    assert rebind(bench) == []
    assert str(bench.records["on"].last.result) == "sent: the connection ended while it was being sent"


@pytest.mark.parametrize(("is_held", "has_fail_safe"), [(False, True), (True, True), (False, False)])
def test_the_last_write_is_the_fail_safe_value_unless_a_safety_hold_says_what_is_safe(is_held, has_fail_safe):
    bench = relay(**{"fail_safe": False} if has_fail_safe else {})
    if is_held:
        bench.impose("on", True)
    write = bench.tell("on", DeviceMachine.leave)
    assert write == (({bench.parts["on"]: False}, True, False, math.inf) if has_fail_safe and not is_held else None)


def test_with_restore_a_lease_returns_after_a_restart_and_still_counts_as_its_writers():
    bench = relay("power", 0, restore=True, fail_safe=1)
    bench.command(RULE, lease_s=20, on=5)
    bench.state["on"] = 0
    assert restarted(bench, 1) == [5]
    bench.connect(False)
    bench.run(40)
    bench.connect(True)
    bench.run(10)
    assert bench.written == [5, 1]


def test_a_wish_that_still_stands_ends_a_pause_of_the_repetition():
    bench = relay("power", 0, repeat_s=10)
    bench.wish(on=5)
    bench.parts["on"].repeat.pause()
    bench.run(20)
    assert bench.sent == [(time, {"on": 5}) for time in (0, 10, 20)]
