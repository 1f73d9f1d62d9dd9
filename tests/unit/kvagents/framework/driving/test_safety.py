"""Safety holds: what agrees with one, which of two rules, and what happens to doors."""

from dataclasses import replace

import pytest

from kvagents.framework.driving.machine import DeviceMachine
from kvnode.model.holds import DEVICE, SafetyHold
from tests.unit.kvagents.framework.driving.bench import RULE, Bench, lamp, relay, traits
from tests.unit.kvagents.framework.driving.states import (
    BLIND,
    BRIGHTNESS,
    DOOR,
    GATE_RELAY,
    LIGHT,
    MOVE,
    STOP,
    device_of,
)

COLOUR = traits("colour_temp", "colour_temp")
FADE = traits("fade", is_action=True)


def test_a_value_agrees_with_a_hold_if_it_asks_for_nothing_more():
    for held, value, asked, agreeing, others in [
        (LIGHT, False, LIGHT, [False], [True]),
        (LIGHT, False, BRIGHTNESS, [0], [1]),
        (LIGHT, True, BRIGHTNESS, [], [0, 50]),
        (LIGHT, False, FADE, [], [{"brightness": 0, "seconds": 1}]),
        (BRIGHTNESS, 50, LIGHT, [True], [False, 1]),
        (BRIGHTNESS, 50, BRIGHTNESS, [51], [52]),
        (COLOUR, 3000, LIGHT, [], [True]),
        (BLIND, 0, MOVE, [True], [False, 1]),
        (BLIND, 100, MOVE, [False], [True]),
        (BLIND, 50, MOVE, [], [False, True]),
        (DOOR, 0, DOOR, [0], [100]),
        (GATE_RELAY, True, GATE_RELAY, [], [True]),
        (GATE_RELAY, False, GATE_RELAY, [False], [True]),
    ]:
        device, *parts = device_of(*dict.fromkeys((held, asked)))
        device.impose(parts[0], SafetyHold(held.src, "fire", value))
        assert [one for one in (*agreeing, *others) if device.safety.agrees(parts[-1], one)] == agreeing, (held, asked)


@pytest.mark.parametrize(
    ("off", "level", "is_on"),
    [(("b", 1), ("a", 0), False), (("a", 0), ("b", 1), True), (("b", 0), ("a", 0), True), (("a", 0), ("a", 0), False)],
)
def test_of_two_holds_the_higher_rank_rules_then_the_first_name_and_then_off(off, level, is_on):
    bench = lamp()
    bench.impose("brightness", 50, *level)
    bench.impose("on", False, *off)
    bench.run(30)
    assert bench.state["on"] is is_on


def test_a_key_press_sends_a_held_blind_its_position_again_but_not_a_door():
    for described, written in [(BLIND, [100, 100]), (DOOR, [100])]:
        bench = Bench(described, STOP, on=0)
        bench.impose("on", 100)
        bench.run(100)
        bench.tell("stop", DeviceMachine.operated)
        bench.run(1)
        assert bench.written == written


@pytest.mark.parametrize(
    ("asked", "after_s", "stays"), [(False, 5, True), (False, 4, False), (True, 5, False), (None, 5, False)]
)
def test_a_wall_switch_that_asks_for_the_held_value_is_a_manual_change_unless_it_may_be_an_echo(asked, after_s, stays):
    bench = relay(value=True)
    bench.impose("on", False)
    bench.run(after_s - 1)
    bench.tell("on", DeviceMachine.operated, asked)
    bench.impose("on", None)
    assert (bench.state["on"], bench.decision().by) == ((False, DEVICE) if stays else (True, None))


def test_up_stands_for_the_held_position_of_a_blind():
    for press in (
        lambda bench: bench.command(move=False),
        lambda bench: bench.tell("move", DeviceMachine.operated, False),
    ):
        bench = Bench(BLIND, MOVE, on=30)
        bench.impose("on", 100)
        bench.run(200)
        press(bench)
        bench.impose("on", None)
        assert set(bench.written) == {100}


def test_an_agreeing_command_gets_its_outcome_from_the_device():
    away = relay(value=True)
    away.power(False)
    away.impose("on", True)
    away.command(on=True)
    result = away.records["on"].last.result
    assert (str(result), result.is_retried) == ("still trying: offline", True)
    unread = relay(answers=False)
    unread.impose("on", True)
    unread.run(10)
    unread.command(on=True)
    assert (unread.outcome(), unread.written) == ("sent", [True])
    slow = relay()
    slow.delay_s = 2.5
    slow.impose("on", True)
    slow.command(on=True)
    assert str(slow.records["on"].last.result) == "sent: the device may take a while"
    slow.run(1)
    assert (slow.outcome(), slow.written) == ("done", [True])


@pytest.mark.parametrize(("author", "written"), [("eva", [0, 0]), (f"{RULE} [wish]", [0])])
def test_a_held_door_that_has_stopped_moves_again_only_for_a_command(author, written):
    bench = Bench(DOOR, on=100)
    bench.takes = lambda _: 60
    bench.impose("on", 0)
    bench.run(200)
    bench.takes = lambda value: value
    bench.command(author, on=0)
    assert (bench.written, bench.state["on"]) == (written, 0 if author == "eva" else 60)


@pytest.mark.parametrize("is_in_flight", [False, True])
def test_a_lease_against_a_hold_is_overruled_and_applies_afterwards(is_in_flight):
    bench = relay("power", 0)
    bench.to_lose = is_in_flight
    steps = [lambda: bench.impose("on", 1), lambda: bench.command("ems/house", lease_s=600, on=5)]
    for step in reversed(steps) if is_in_flight else steps:
        step()
    assert (bench.outcome(), bench.state["on"]) == ("overruled", 1)
    bench.impose("on", None)
    assert bench.state["on"] == 5


@pytest.mark.parametrize(("position", "errors"), [(5, {}), (6, {"on": "safety"})])
@pytest.mark.parametrize("reads_first", [False, True])
def test_after_a_restart_a_held_door_is_not_moved_again_but_reported(position, errors, reads_first):
    bench = Bench(DOOR, on=100)
    bench.takes = lambda _: position
    bench.impose("on", 0)
    bench.run(200)
    bench.errors.clear()
    bench.start(reads_first=reads_first)
    bench.run(200)
    assert (bench.written, bench.errors) == ([0], errors)
    bench.at_the_wall(on=2)
    assert bench.errors == {}


@pytest.mark.parametrize(("value", "was_down", "moves"), [(0, True, True), (100, False, True), (100, True, False)])
def test_a_door_that_its_hold_has_never_reached_moves_at_the_next_start_but_does_not_open_after_a_blackout(
    value, was_down, moves
):
    bench = Bench(DOOR, on=50)
    hold = SafetyHold(DOOR.src, "fire", value)
    bench.tell("on", DeviceMachine.impose, hold)
    assert bench.decision().safety_due
    device = DeviceMachine(lambda: 0.0)
    device.tick(0, bench.wall)
    part = device.start(DOOR.src, DOOR, bench.records["on"], was_down=was_down)
    device.impose(part, hold)
    device.effects()
    assert (device.next(part) is not None) is moves


def test_a_gates_relay_that_drops_against_a_hold_is_reported_and_not_pulsed_again():
    bench = Bench(GATE_RELAY, on=False)
    bench.impose("on", True)
    bench.run(10)
    bench.at_the_wall(on=False)
    bench.run(60)
    assert (bench.written, bench.errors) == ([True], {"on": "safety"})


def test_a_setpoint_with_a_turn_waits_for_the_end_of_a_hold():
    bench = Bench(replace(traits("on", "power", fail_safe=0), turn=LIGHT.src), on=0)
    bench.impose("on", 1)
    bench.put("on", 5, "ems/house", is_heard=False)
    bench.tell("on", DeviceMachine.turn, bench.tree["on"])
    assert (bench.outcome(), bench.decision().afterwards, bench.decision().found) == ("overruled", None, None)
    bench.impose("on", None)
    bench.tell("on", DeviceMachine.turn, None)
    bench.run(1)
    assert (bench.written, bench.decision().manual_change_id) == ([1, 5, 0], None)
