"""The record of another host that has driven the same device."""

from dataclasses import replace

import pytest

from kvagents.framework.driving.commands import Record
from kvagents.framework.driving.machine import DeviceMachine
from kvnode.core.path import Path
from kvnode.model.holds import DEVICE, Decision
from kvnode.model.outcomes import Last, Outcome, Result
from tests.unit.kvagents.framework.driving.bench import T0, Bench, relay, traits
from tests.unit.kvagents.framework.driving.states import DOOR, SECOND, SWITCH

FIRE = "rules/house.fire"


def merge(bench, record):
    bench.tell("on", DeviceMachine.merge, record)
    bench.run(1)


@pytest.mark.parametrize(
    ("described", "last", "found", "is_sent"),
    [
        (SWITCH, Outcome.DONE, True, False),
        (SWITCH, Outcome.SENT, False, True),
        (SWITCH, None, True, False),
        (SWITCH, None, False, True),
        (traits(answers=False), Outcome.SENT, False, False),
        (traits(sends_once=True), Outcome.SENT, False, False),
        (traits(opens_a_way=True), Outcome.SENT, False, False),
    ],
)
def test_a_command_of_the_other_host_is_repeated_only_if_it_was_unanswered_and_that_is_safe(
    described, last, found, is_sent
):
    bench = Bench(described, on=False)
    merge(bench, Record(T0, "1", last and Last("1", Result(last)), Decision(sent=True, found=found)))
    bench.command(on=True)
    assert bench.written == [True] * is_sent


@pytest.mark.parametrize(("at_s", "dot"), [(-1, "1"), (0, "1"), (1, "other")])
def test_the_record_names_the_command_that_was_executed_last(at_s, dot):
    bench = relay()
    bench.command(on=True)
    merge(bench, Record(T0 + at_s * SECOND, "other"))
    assert bench.records["on"].dot == dot


def test_a_hold_that_explains_a_wall_switch_is_adopted_although_it_is_older():
    bench = relay()
    bench.wish(on=False)
    bench.run(10)
    bench.at_the_wall(on=True)
    hold = Decision("c", "eva", T0, 600, T0 + 600 * SECOND, goal=True)
    merge(bench, Record(decision=replace(hold, via=Path(("level",)))))
    assert bench.decision().by == DEVICE
    merge(bench, Record(decision=hold))
    assert (bench.decision().by, bench.decision().until, bench.decision().goal) == ("eva", hold.until, True)
    assert bench.records["on"].last.result.message == "it is held by eva"
    merge(bench, Record(decision=Decision(since=bench.wall)))
    assert (bench.decision().manual_change_id, bench.state["on"]) == (None, False)


def test_a_later_manual_change_ends_the_wish_and_gives_its_value():
    bench = relay("power", 0)
    bench.wish(on=1)
    merge(bench, Record(decision=Decision("c", "eva", bench.wall, goal=2, replaced=[SWITCH.src])))
    found = bench.decision()
    assert (found.goal, found.replaced, bench.outcome(), bench.written) == (2, [SWITCH.src], "overruled", [1])


@pytest.mark.parametrize(("found", "by", "goal"), [(0, None, 5), (1, DEVICE, 0)])
def test_a_change_by_the_other_hosts_safety_hold_is_no_manual_change(found, by, goal):
    bench = relay("power", 7)
    merge(bench, Record(decision=Decision(safety=FIRE, found=found, goal=5)))
    bench.at_the_wall(on=0)
    assert (bench.decision().by, bench.decision().goal, bench.decision().found) == (by, goal, 0)


@pytest.mark.parametrize(
    ("own", "since_s", "goal"), [(None, None, 5), ("wall", None, 0), ("wall", -1, 0), ("wall", 0, 5), ("wish", None, 0)]
)
def test_the_value_from_before_a_safety_hold_is_taken_unless_this_host_has_a_newer_one(own, since_s, goal):
    bench = relay("power", 0 if own is None else 7)
    if own is not None:
        (bench.at_the_wall if own == "wall" else bench.wish)(on=0)
    since = None if since_s is None else T0 + since_s * SECOND
    merge(bench, Record(decision=Decision(since=since, safety=FIRE, found=0, goal=5)))
    assert bench.decision().goal == goal


def test_a_reading_of_another_instance_is_no_manual_change():
    bench = relay()
    bench.tell("on", DeviceMachine.reported_elsewhere, True)
    assert (bench.decision().manual_change_id, bench.decision().found) == (None, True)


def after_power_cut(bench, **found):
    """The agent starts while another host is still off."""
    bench.state |= found
    bench.sent.clear()
    bench.machine = DeviceMachine(lambda: 0.0)
    bench.machine.tick(bench.now, bench.wall)
    described = bench.traits["on"]
    bench.parts = {"on": bench.machine.start(described.src, described, bench.records["on"], was_down=True)}
    bench.tell("on", DeviceMachine.await_hosts, True)
    bench.tell("on", DeviceMachine.impose, bench.holds.get("on"))
    if "on" in bench.tree:
        bench.tell("on", DeviceMachine.commanded, bench.tree["on"])
    bench.tell("on", DeviceMachine.caught_up)
    bench.report()
    return bench.now


@pytest.mark.parametrize(("other_goal", "written"), [(False, [True, False]), (True, [True])])
def test_an_old_wish_returns_after_ten_seconds_and_is_undone_if_the_other_host_had_replaced_it(other_goal, written):
    bench = relay()
    bench.wish(on=True)
    began = after_power_cut(bench, on=False)
    bench.run(60)
    assert bench.sent == [(began + 10, {"on": True})]
    merge(bench, Record(T0 + SECOND, "other", decision=Decision(goal=other_goal)))
    bench.run(60)
    assert bench.written == written


def test_an_old_wish_switches_nothing_off_until_the_other_host_is_back():
    bench = relay(value=True)
    bench.wish(on=False)
    began = after_power_cut(bench, on=True)
    bench.run(60)
    bench.tell("on", DeviceMachine.await_hosts, False)
    bench.run(60)
    assert bench.sent == [(began + 70, {"on": False})]


@pytest.mark.parametrize("value", [0, 100])
def test_after_a_power_cut_an_old_safety_hold_moves_no_door_but_is_reported(value):
    bench = Bench(DOOR, on=100 - value)
    bench.impose("on", value)
    after_power_cut(bench, on=100 - value)
    bench.run(200)
    assert (bench.sent, bench.errors) == ([], {"on": "safety"})
