"""What an output's record says, and what a restart makes of it."""

from dataclasses import replace

import pytest

from kvagents.framework.driving.commands import Record
from kvagents.framework.driving.machine import DeviceMachine
from kvnode.core.path import Path
from kvnode.model.holds import DEVICE, Decision, SafetyHold
from kvnode.model.outcomes import Last, Outcome, Result
from tests.unit.kvagents.framework.driving.bench import T0, Bench, lamp, relay, traits
from tests.unit.kvagents.framework.driving.states import (
    BRIGHTNESS,
    DOOR,
    LIGHT,
    SECOND,
    SWITCH,
    command,
    device_of,
    with_rules,
)

FIRE = "rules/house.fire"


def decision(bench, name="on"):
    return replace(bench.decision(name), cause=None)


def test_a_hand_hold_is_recorded_at_each_part():
    bench = lamp()
    bench.command("eva [hold 600]", brightness=40)
    held = Decision(bench.decision().manual_change_id, "eva", T0, 600, T0 + 600 * SECOND, command_age=60)
    assert decision(bench, "brightness") == replace(held, goal=40, sent=40, found=40)
    assert decision(bench) == replace(held, goal=True, sent=True, found=True, via=BRIGHTNESS.src)
    assert bench.records.get("fade", Record()).decision is None


def test_a_record_survives_a_restart_unchanged():
    saved = Decision(
        "c", "eva", T0, goal=1, sent=2, found=3, outdated="7", command_age=60, lost="9", unexplained=True, origins=[4]
    )
    record = Record(T0, "9", Last("9", Result(Outcome.DONE)), saved)
    device, part = device_of(SWITCH, record=record)
    device.effects()
    assert (part.records.current, part.reports.expected) == (record, 2)


@pytest.mark.parametrize(
    ("rules", "fail_safe", "command_age"),
    [
        ({"fail_safe": False, "command_age_s": 20}, True, 20),
        ({"command_age_s": 600}, False, 60),
        ({"fail_safe": False, "renew_within_s": 60}, False, None),
    ],
)
def test_a_record_tells_rules_what_their_wishes_can_rely_on(rules, fail_safe, command_age):
    found = relay(**rules).decision()
    assert (found.fail_safe, found.command_age) == (fail_safe, command_age)


def test_a_control_loop_and_a_moving_blind_spare_the_disk():
    bench = relay("power", 0)
    bench.command("ems/house", lease_s=30, on=5)
    assert decision(bench) == Decision(command_age=60)
    bench.impose("on", 0)
    assert bench.decision().afterwards is None
    blind = relay("cover", 0)
    blind.to_lose = 1
    blind.command(on=100)
    blind.at_the_wall(on=30)
    assert blind.decision().found == 0
    blind.at_the_wall(on=100)
    assert blind.decision().found == 100


def test_during_a_safety_hold_the_record_says_what_will_follow():
    bench = lamp()
    bench.command(brightness=40)
    bench.impose("on", False)
    found = [bench.decision(name) for name in ("on", "brightness")]
    assert [(one.safety, one.via, one.afterwards) for one in found] == [(FIRE, None, True), (FIRE, LIGHT.src, 40)]
    for level, is_on in [(0, False), (70, True)]:
        bench.tell("on", DeviceMachine.impose, SafetyHold(LIGHT.src, FIRE, False, then={BRIGHTNESS.src: level}))
        assert [bench.decision(name).afterwards for name in ("on", "brightness")] == [is_on, level]
    plug = relay()
    plug.impose("on", True)
    plug.wish(on=False)
    assert plug.decision().afterwards is False
    door = Bench(DOOR, on=100)
    door.impose("on", 0)
    assert door.decision().afterwards == 0


def test_a_hand_hold_outranks_the_else_of_a_safety_rule():
    bench = relay()
    bench.command("eva [hold 600]", on=True)
    bench.tell("on", DeviceMachine.impose, SafetyHold(SWITCH.src, FIRE, False, then={SWITCH.src: False}))
    assert bench.decision().afterwards is True


def test_a_record_is_busy_while_a_missed_command_is_tried_again():
    bench = relay()
    bench.to_lose = 1
    bench.command(on=True)
    busy = [bench.decision().busy]
    for _ in range(2):
        bench.run(4)
        busy.append(bench.decision().busy)
    assert busy == [False, True, False]


def test_a_record_of_release_0_2_names_its_command_by_the_time():
    assert [Record(T0).has_executed(command(1, at_s=s)) for s in (0, 1)] == [True, False]
    assert [Record(T0, dot).has_executed(command(1)) for dot in "12"] == [True, False]


@pytest.mark.parametrize(
    ("described", "fields", "kept"),
    [
        (SWITCH, {}, {"goal": None}),
        (SWITCH, {"hold": 60}, {}),
        (SWITCH, {"safety": FIRE}, {}),
        (SWITCH, {"safety_due": True}, {}),
        (with_rules(SWITCH, restore=True), {}, {}),
        (with_rules(SWITCH, restore=True), {"by": DEVICE}, {"manual_change_id": None, "by": None, "goal": None}),
        (with_rules(SWITCH, restore=True), {"by": DEVICE, "via": Path(("other",))}, {}),
        (with_rules(SWITCH, renew_within_s=30), {}, {"goal": None, "lost": None}),
        (with_rules(SWITCH, renew_within_s=31), {}, {"goal": None}),
    ],
)
def test_a_new_device_inherits_holds_but_nothing_that_the_former_one_has_reported(described, fields, kept):
    saved = Decision(
        **{"manual_change_id": "c", "by": "eva", "goal": 1, "sent": 2, "found": 3, "origins": [4], "cause": {}} | fields
    )
    device, _ = device_of(described)
    record = Record(T0 - 30 * SECOND, "9", decision=saved)
    expected = replace(saved, **{"sent": None, "found": None, "origins": None, "cause": None, "lost": "9"} | kept)
    assert device.replace_device(described.src, described, record) == replace(record, decision=expected)
    assert (device.parts, device.replace_device(described.src, described, Record())) == ({}, Record())


def test_only_a_manual_change_at_the_former_device_ends_with_it():
    for operate, other, by in [
        (Bench.at_the_wall, "on", None),
        (Bench.at_the_wall, "level", DEVICE),
        (Bench.command, "on", "eva"),
    ]:
        bench = relay()
        operate(bench, on=True)
        bench.machine.replace_device(Path((other,)), traits(other), Record())
        assert (bench.machine.manual_changes.current.by, bench.machine.manual_changes.current.since) == (by, T0)


def test_a_manual_change_is_recalled_for_the_part_whose_record_has_it():
    device, *_ = device_of(BRIGHTNESS, LIGHT, record=Record(decision=Decision("c", "eva", T0)))
    assert device.manual_changes.current.via == BRIGHTNESS.src
