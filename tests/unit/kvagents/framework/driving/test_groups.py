"""What a write to a group means for a member, and the other way round."""

import pytest

from kvagents.framework.driving import groups
from kvagents.framework.driving.machine import DeviceMachine
from kvagents.framework.driving.target import Cause
from tests.unit.kvagents.framework.driving.bench import RULE, lamp, relay, traits
from tests.unit.kvagents.framework.driving.states import (
    BLIND,
    BRIGHTNESS,
    BUTTON,
    LIGHT,
    MOVE,
    NUMBER,
    STOP,
    command,
    device_of,
    shared,
)


def group_write(bench, value, author="tom", cause=Cause.COMMAND, described=LIGHT):
    """The group's address switches the device, past its agent."""
    write = shared(described, value, cause, command(value, author, "group"))
    bench.tell("on", DeviceMachine.group_writes, write)
    bench.tell("on", DeviceMachine.group_has_written, write)
    bench.at_the_wall(on=value)
    bench.run(30)


def test_a_write_is_against_the_parts_whose_values_it_undoes():
    _, switch, level = device_of(LIGHT, BRIGHTNESS)
    switch.reports.value = True
    level.slots.remember(40)
    for write, against in [
        (shared(LIGHT, True), [False, False]),
        (shared(LIGHT, False), [True, True]),
        (shared(BRIGHTNESS, 41), [False, False]),
        (shared(BRIGHTNESS, 60), [False, True]),
        (shared(BRIGHTNESS, 0), [True, True]),
        (shared(BUTTON, True), [True, False]),
    ]:
        assert [groups.is_against(write, part) for part in (switch, level)] == against


def test_a_message_is_translated_for_a_member_unless_only_the_group_can_do_it():
    _, switch, level = device_of(LIGHT, BRIGHTNESS)
    _, blind = device_of(BLIND)
    for writes, parts, values in [
        ([shared(LIGHT, True), shared(BRIGHTNESS, 40)], [switch, level], {switch: True, level: 40}),
        ([shared(BRIGHTNESS, 0)], [switch], {switch: False}),
        ([shared(BRIGHTNESS, 0)], [], {}),
        ([shared(traits("colour_temp"), 3000)], [switch], {}),
        ([shared(LIGHT, True)], [level], None),
        ([shared(BUTTON, True)], [switch], None),
        ([shared(NUMBER, 3)], [switch], None),
        ([shared(BLIND, 30)], [blind], {blind: 30}),
        ([shared(MOVE, True)], [blind], None),
    ]:
        assert groups.for_member(writes, parts) == values


@pytest.mark.parametrize("is_safety", [False, True])
def test_a_held_member_resists_and_is_put_back(is_safety):
    bench = lamp()
    assert not bench.machine.resists(shared(LIGHT, True))
    if is_safety:
        bench.impose("on", True)
    else:
        bench.command("eva [hold 600]", on=True)
    writes = [shared(LIGHT, False), shared(LIGHT, True), shared(LIGHT, False, Cause.SAFETY), shared(STOP, True)]
    assert [bench.machine.resists(write) for write in writes] == [True, False, False, False]
    bench.run(10)
    group_write(bench, False)
    assert (bench.state["on"], bench.decision().by) == (True, None if is_safety else "eva")


def test_a_hand_hold_keeps_the_value_that_a_member_had_and_undoes_a_late_effect():
    bench = lamp()
    bench.command("eva [hold 600]", on=True)
    bench.run(10)
    bench.tell("on", DeviceMachine.group_writes, shared(BRIGHTNESS, 30))
    bench.at_the_wall(brightness=30)
    assert bench.state == {"on": True, "brightness": 100}


def test_a_safety_hold_on_the_group_outranks_a_hand_hold():
    bench = relay("light")
    bench.command("eva [hold 600]", on=True)
    bench.run(10)
    group_write(bench, False, cause=Cause.SAFETY)
    assert (bench.written, bench.decision().by) == ([True], "eva")


@pytest.mark.parametrize(("author", "by", "returns"), [("tom [hold 60]", "tom", True), (RULE, None, False)])
def test_a_wish_gives_way_to_a_group_and_returns_only_after_a_manual_change(author, by, returns):
    bench = relay("light")
    bench.wish(on=True)
    bench.run(10)
    group_write(bench, False, author)
    decision = bench.decision()
    assert (bench.written, decision.by, decision.hold, decision.goal, decision.via) == ([True], by, None, False, None)
    assert decision.outdated == (None if returns else bench.tree["on"].dot)
    bench.command("eva [release]", on=None)
    bench.run(5)
    assert bench.state["on"] is returns


def test_a_programs_write_to_a_group_replaces_a_persons_value():
    bench = relay("light")
    bench.command(on=True)
    bench.run(10)
    group_write(bench, False, RULE)
    assert (bench.decision().by, bench.decision().replaced) == ("eva", [LIGHT.src])


@pytest.mark.parametrize(("author", "by"), [("tom", "tom"), (RULE, None)])
def test_a_groups_value_that_agrees_with_a_safety_hold_stays_afterwards(author, by):
    bench = relay("light")
    bench.wish(on=True)
    bench.impose("on", False)
    group_write(bench, False, author)
    bench.impose("on", None)
    bench.run(30)
    assert (bench.state["on"], bench.decision().by) == (False, by)


@pytest.mark.parametrize(
    ("more", "is_away", "again"), [({}, False, [True]), ({"sends_once": True}, False, []), ({}, True, [])]
)
def test_a_lost_message_in_the_groups_place_is_sent_again_if_that_is_safe(more, is_away, again):
    bench = relay("light", **more)
    if is_away:
        bench.power(False)
    bench.tell("on", DeviceMachine.sent_for_group, True)
    bench.power(True)
    bench.run(30)
    assert bench.sent == [(7, {"on": value}) for value in again]


def test_a_message_in_the_groups_place_is_tried_for_a_minute_and_never_against_a_request():
    bench = relay("light")
    bench.to_lose = 100
    bench.tell("on", DeviceMachine.sent_for_group, True)
    bench.run(600)
    assert 30 < bench.sent[-1][0] < 60
    bench = relay("light")
    bench.wish(on=False)
    bench.tell("on", DeviceMachine.sent_for_group, True)
    bench.run(60)
    assert True not in bench.written


def test_a_group_stops_pursuing_a_value_that_a_member_has_undone():
    bench = relay("light")
    bench.to_lose = 1
    bench.wish(on=True)
    bench.tell("on", DeviceMachine.member_writes, shared(LIGHT, False))
    bench.run(60)
    assert (bench.written, bench.outcome(), bench.decision().outdated) == ([True], "sent", "1")
    bench.tell("on", DeviceMachine.member_writes, shared(BRIGHTNESS, 40))
    bench.at_the_wall(on=True)
    assert (bench.decision().manual_change_id, bench.decision().goal) == (None, True)


@pytest.mark.parametrize("is_safety", [False, True])
def test_a_value_that_has_yet_to_go_out_or_protects_the_device_does_not_give_way(is_safety):
    bench = relay("light")
    if is_safety:
        bench.to_lose = 1
        bench.impose("on", True)
    else:
        bench.put("on", True, RULE)
    bench.tell("on", DeviceMachine.member_writes, shared(LIGHT, False))
    bench.run(30)
    assert bench.state["on"]
