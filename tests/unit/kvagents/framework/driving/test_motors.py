"""Blinds, doors and the relays of gates. Each test reports the motor's positions itself."""

from __future__ import annotations

import pytest

from kvagents.framework.driving.machine import DeviceMachine
from kvagents.framework.errors import Failed
from tests.unit.kvagents.framework.driving.bench import Bench, relay, traits

HOLD = "eva [hold 7200]"
NEVER = 10**6


def motor(*, is_door=False, **rules):
    device = Bench(traits("on", "cover", opens_a_way=is_door, **rules), on=100)
    device.to_lose = NEVER
    return device


def venetian(*, answers=True):
    buttons = traits("move", "move", is_action=True), traits("stop", "button", is_action=True)
    blind = Bench(traits("on", "cover", answers=answers), traits("tilt", "percent"), *buttons, on=100, tilt=100)
    blind.to_lose = NEVER
    return blind


def travels(device, *positions, every_s=2):
    for position in positions:
        device.at_the_wall(on=position)
        device.run(every_s - 1)


def turns_back(door):
    travels(door, 80, 60, 40, 60, 80, 100)


# -- our own effects are not a person --------------------------------------------------------------------------------


@pytest.mark.parametrize("way", [(90, 70, 50, 30, 20), (100, 60, 60, 21), (20, 20, 50, 20)])
def test_a_blind_whose_target_is_reported_at_once_keeps_its_hold(way):
    blind = motor()
    blind.command(HOLD, on=20)
    travels(blind, 20, *way, every_s=1.2)
    blind.run(600)
    assert (blind.decision().by, blind.outcome(), blind.written, blind.errors) == ("eva", "done", [20], {})


@pytest.mark.parametrize("lag_s", [5, 8])
def test_a_blind_whose_target_is_announced_over_a_slow_radio_keeps_its_hold(lag_s):
    blind = motor()
    blind.command(HOLD, on=20)
    blind.run(lag_s)
    travels(blind, 20, 60, 20, every_s=9)
    blind.wish(on=0)
    blind.run(600)
    assert (blind.decision().by, blind.written, blind.errors) == ("eva", [20], {})


def test_the_time_for_a_short_travel_begins_with_its_announcement():
    blind = motor()
    blind.command(HOLD, on=90)
    blind.run(5)
    travels(blind, 90, 95, 90)
    assert (blind.decision().by, blind.errors) == ("eva", {})


@pytest.mark.parametrize("way", [(20, 5, 90, 50, 10, 5), (90, 80, 70, 60, 50, 40, 30, 5, 20, 10, 5)])
def test_a_blind_that_gets_a_second_target_keeps_its_hold(way):
    blind = motor()
    blind.command(on=20)
    blind.command(HOLD, on=5)
    travels(blind, *way, every_s=1)
    blind.wish(on=100)
    blind.run(600)
    assert (blind.decision().by, blind.written, blind.errors) == ("eva", [20, 5], {})


def test_a_person_may_move_a_blind_that_has_reported_only_its_arrival():
    blind = motor()
    blind.command(HOLD, on=20)
    blind.run(12)
    travels(blind, 20, 60)
    blind.run(600)
    assert (blind.decision().by, blind.decision().hold, blind.written, blind.errors) == ("device", None, [20], {})


def test_a_slow_blind_keeps_its_hold():
    blind = motor()
    blind.command(HOLD, on=0)
    travels(blind, *range(90, -1, -10), every_s=20)
    assert (blind.decision().by, blind.outcome(), blind.written) == ("eva", "done", [0])


@pytest.mark.parametrize("way", [(20, 80, 50, 20, 40), (20, 80, 50, 70), (80, 50, 70), (20, 10)])
def test_a_person_who_turns_a_blind_round_or_moves_it_afterwards_ends_its_hold(way):
    blind = motor()
    blind.command(HOLD, on=20)
    travels(blind, *way)
    blind.run(600)
    assert (blind.decision().by, blind.decision().hold, blind.written) == ("device", None, [20])


# -- a door is not a dimmer ------------------------------------------------------------------------------------------

CLOSERS = {
    "wish": lambda door: door.wish(on=0),
    "command": lambda door: door.command(on=0),
    "hold": lambda door: door.command(HOLD, on=0),
    "safety": lambda door: door.impose("on", 0),
}
WAYS = {
    "turns back": (80, 60, 40, 60, 80, 100),
    "is announced, and turns back": (0, 80, 60, 80, 100),
    "has only words": (50, 100),
    "stops": (80, 60),
    "does not move": (100,),
    "is silent": (),
}


@pytest.mark.parametrize("way", WAYS.values(), ids=WAYS)
@pytest.mark.parametrize("close", CLOSERS.values(), ids=CLOSERS)
@pytest.mark.parametrize("restore", [False, True])
def test_a_door_that_does_not_arrive_has_failed_and_is_never_tried_again(restore, close, way):
    door = motor(is_door=True, restore=restore)
    close(door)
    travels(door, *way)
    door.run(1000)
    assert door.errors == {"on": "stopped"}
    assert "on" not in door.tree or door.outcome() == "failed"
    door.start()
    door.run(100)
    for is_on in (False, True):
        door.tell("on", DeviceMachine.away, None if is_on else "offline")
    door.report()
    door.run(1000)
    assert door.written == [0]


def test_the_error_of_a_door_opens_at_once_outlasts_a_restart_and_ends_when_it_is_closed():
    door = motor(is_door=True)
    door.wish(on=0)
    turns_back(door)
    assert (door.errors, door.outcome(), door.decision().manual_change_id) == ({"on": "stopped"}, "failed", None)
    door.errors.clear()
    door.start()
    assert door.errors == {"on": "stopped"}
    door.run(10)
    travels(door, 50, 0)
    assert (door.errors, door.outcome()) == ({}, "done")


def test_a_stopped_door_takes_the_next_edge_but_not_the_old_wish_after_a_release():
    door = motor(is_door=True)
    door.wish(on=0)
    turns_back(door)
    door.command("eva [release]", on=100)
    door.run(100)
    assert door.written == [0]
    door.wish(on=0)
    travels(door, 50, 0)
    assert (door.written, door.outcome(), door.errors) == ([0, 0], "done", {})


def test_a_restart_while_a_door_closes_does_not_send_it_again():
    door = motor(is_door=True)
    door.wish(on=0)
    travels(door, 80)
    door.start()
    turns_back(door)
    door.run(1000)
    assert door.written == [0]


def test_a_door_that_is_opened_against_a_safety_hold_is_closed_once():
    door = motor(is_door=True)
    door.impose("on", 0)
    travels(door, 50, 0)
    door.run(10)
    travels(door, 20, 40, 30, 10, 30, 100)
    door.run(1000)
    assert (door.written, door.errors) == ([0, 0], {"on": "stopped"})


def test_the_fail_safe_value_of_a_door_is_tried_once():
    door = motor(is_door=True, fail_safe=0)
    door.command(on=100, lease_s=5)
    door.end_lease()
    turns_back(door)
    door.run(1000)
    assert (door.written, door.errors) == ([100, 0], {"on": "stopped"})


def test_a_door_does_not_move_after_its_command_has_failed():
    door = motor(is_door=True)
    door.tell("on", DeviceMachine.away, "offline")
    door.is_away = True
    door.command(on=0)
    door.is_away = False
    door.tell("on", DeviceMachine.away, None)
    door.run(100)
    assert (door.written, door.outcome()) == ([], "failed")


@pytest.mark.parametrize(
    ("is_door", "end", "outcome"), [(True, 4, "adjusted"), (False, 8, "adjusted"), (False, 50, "failed")]
)
def test_a_motor_is_adjusted_only_near_its_target(is_door, end, outcome):
    device = motor(is_door=is_door)
    device.wish(on=0)
    travels(device, 70, end)
    device.run(200)
    assert (device.outcome(), bool(device.errors)) == (outcome, outcome == "failed")
    device.start()
    device.run(1000)
    assert device.written == [0]


def test_a_number_that_goes_the_wrong_way_is_not_at_a_limit():
    dimmer = relay("percent", 50)
    dimmer.takes = lambda value: 0
    dimmer.wish(on=100)
    dimmer.run(1000)
    assert (dimmer.written, dimmer.outcome(), dimmer.errors) == ([100], "failed", {"on": "read_back"})


# -- silence is not always loss --------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("profile", "outcome", "errors"),
    [
        ({"sends_once": True}, "sent", {}),
        ({"sends_once": True, "opens_a_way": True}, "sent", {}),
        ({"opens_a_way": True}, "failed", {"on": "no_answer"}),
    ],
)
def test_a_pulse_is_not_repeated_even_after_a_restart(profile, outcome, errors):
    gate = relay("switch", **profile)
    gate.to_lose = NEVER
    gate.wish(on=True)
    gate.run(100)
    assert (gate.outcome(), gate.errors) == (outcome, errors)
    gate.start()
    gate.run(100)
    assert gate.written == [True]


def test_the_relay_of_a_gate_is_released_until_it_obeys():
    gate = relay("switch", True, opens_a_way=True)
    gate.to_lose = 2
    gate.wish(on=False)
    gate.run(100)
    assert gate.written == [False] * 3


@pytest.mark.parametrize("ending", ["timeout", "stop"])
def test_a_pulse_that_may_have_gone_out_is_not_repeated(ending):
    gate = relay("switch", opens_a_way=True)
    gate.put("on", True, "rules/house.gate [wish]")
    assert gate.tell("on", DeviceMachine.next) is not None
    if ending == "stop":
        gate.tell("on", DeviceMachine.stop)
    else:
        gate.tell("on", DeviceMachine.refused, Failed("no_answer", "it is silent"), False)
        gate.run(100)
    gate.start()
    gate.run(100)
    assert gate.written == []


# -- a motor does one thing at a time --------------------------------------------------------------------------------


@pytest.mark.parametrize("values", [{"on": 20, "tilt": 30}, {"tilt": 30, "on": 20}])
@pytest.mark.parametrize("announced", [(), (20,)])
@pytest.mark.parametrize("is_wish", [False, True])
def test_a_tilt_waits_for_the_travel_however_long_that_takes(values, announced, is_wish):
    blind = venetian()
    (blind.wish if is_wish else blind.command)(**values)
    travels(blind, *announced)
    travels(blind, 90, 70, 50, 30, every_s=25)
    assert (blind.written, blind.outcome("tilt")) == ([20], "sent")
    travels(blind, 20)
    assert blind.written == [20, 30]


@pytest.mark.parametrize("values", [{"move": True, "tilt": 30}, {"tilt": 30, "move": True}])
def test_a_tilt_waits_for_the_travel_that_a_button_has_started(values):
    blind = venetian()
    blind.command(**values)
    travels(blind, 70, 30)
    assert blind.written == [True]
    travels(blind, 0)
    assert blind.written == [True, 30]


def test_a_blind_has_not_arrived_if_its_target_is_announced_just_after_a_first_step():
    blind = venetian()
    blind.command(on=20)
    travels(blind, 90, 20, every_s=0.1)
    travels(blind, 80, 60, 40, 20)
    assert (blind.decision().by, blind.decision().cause["by"]) == ("eva", "eva")


def test_a_tilt_that_has_just_gone_out_is_set_again_after_the_travel():
    blind = venetian()
    blind.wish(tilt=30)
    blind.at_the_wall(tilt=30)
    blind.wish(on=20)
    travels(blind, 70, 40, 20)
    assert blind.written == [30, 20, 30]


def test_a_tilt_does_not_wait_for_a_blind_that_is_there_already():
    blind = venetian()
    blind.command(on=100, tilt=30)
    assert blind.written == [100, 30]


def test_without_feedback_a_tilt_waits_for_the_usual_time():
    blind = venetian(answers=False)
    blind.command(on=0)
    blind.run(99)
    blind.command(on=50, tilt=30)
    blind.run(30)
    assert blind.sent[1:] == [(100, {"on": 50}), (130, {"tilt": 30})]


@pytest.mark.parametrize("interrupt", [lambda blind: blind.command(stop=True), lambda blind: travels(blind, 90)])
def test_a_person_who_interrupts_the_travel_also_ends_the_tilt(interrupt):
    blind = venetian()
    blind.command(on=20, tilt=30)
    travels(blind, 80, 60, 50)
    interrupt(blind)
    blind.run(1000)
    assert (30 in blind.written, blind.outcome("tilt")) == (False, "overruled")


# -- doors that say little -------------------------------------------------------------------------------------------


def test_a_person_may_close_a_door_that_has_only_a_contact_soon_after_it_was_opened():
    door = motor(is_door=True)
    door.at_the_wall(on=0)
    door.command(on=100)
    travels(door, 100, 0, every_s=30)
    assert (door.outcome(), door.decision().by, door.errors) == ("done", "device", {})


def test_a_pulse_relay_under_a_safety_hold_pulses_once_and_has_an_error():
    gate = relay("switch", opens_a_way=True)
    gate.impose("on", True)
    gate.at_the_wall(on=False)
    gate.run(1000)
    assert (gate.written, gate.errors) == ([True], {"on": "safety"})
