"""Requests that agree with a safety hold, and the value that the record announces for its end."""

from __future__ import annotations

import pytest

from kvagents.framework.driving.machine import DeviceMachine
from kvnode.core.path import Path
from kvnode.model.holds import SafetyHold
from tests.unit.kvagents.framework.driving.bench import Bench, lamp, relay, traits


def shut_main():
    main = relay()
    main.command(on=True)
    main.impose("on", False)
    return main


def test_an_agreeing_command_overrules_the_wish_that_would_return():
    main = relay()
    main.wish(on=True)
    main.impose("on", False)
    assert main.decision().afterwards is True
    main.command(on=False)
    assert (main.outcome(), main.decision().by, main.decision().afterwards) == ("done", "eva", False)
    main.impose("on", None)
    main.run(60)
    assert True not in main.written[1:]


@pytest.mark.parametrize(("held", "asked"), [({"on": False}, {"brightness": 0}), ({"brightness": 0}, {"on": False})])
def test_off_agrees_with_off_at_another_part(held, asked):
    light = lamp()
    light.command(brightness=60)
    light.impose(*next(iter(held.items())))
    light.command(**asked)
    assert light.outcome(*asked) == "done"
    light.impose(*held, None)
    light.run(60)
    assert light.state["on"] is False


def test_dimming_does_not_agree_with_a_lamp_that_is_held_on():
    light = lamp()
    light.impose("on", True)
    light.command(brightness=5)
    assert light.outcome("brightness") == "overruled"


def test_an_agreeing_command_is_not_done_before_the_device_has_the_value():
    main = relay()
    main.command(on=True)
    main.to_lose = 1
    main.impose("on", False)
    main.command(on=False)
    assert main.outcome() == "sent"
    main.run(30)
    assert (main.outcome(), main.state["on"]) == ("done", False)


def test_a_command_on_its_way_is_not_overruled_by_a_hold_that_agrees():
    main = relay()
    main.command(on=True)
    main.refuses = True
    main.command(on=False)
    main.impose("on", False)
    main.refuses = False
    main.run(30)
    main.impose("on", None)
    main.run(30)
    assert (main.outcome(), main.state["on"]) == ("done", False)


def test_the_record_announces_the_value_of_else_unless_a_hand_hold_goes_first():
    main = shut_main()
    assert main.decision().afterwards is True
    src = Path(("on",))
    main.tell("on", DeviceMachine.impose, SafetyHold(src, "rules/house.fire", False, then={src: False}))
    main.run(10)
    assert (main.decision().afterwards, main.written) == (False, [True, False])
    main.tell("on", DeviceMachine.impose, SafetyHold(src, "rules/house.fire", False, then={src: True}))
    main.command("eva [hold 600]", on=False)
    assert main.decision().afterwards is False


def test_the_record_announces_that_a_door_stays():
    gate = relay("cover", 0, opens_a_way=True)
    gate.command(on=100)
    gate.impose("on", 0)
    assert gate.decision().afterwards == 0


@pytest.mark.parametrize(("is_down", "outcome", "afterwards"), [(True, "sent", 0), (False, "overruled", 80)])
def test_down_agrees_with_a_blind_that_is_held_closed(is_down, outcome, afterwards):
    blind = Bench(traits("on", "cover"), traits("move", "move", is_action=True), on=0)
    blind.command(on=80)
    blind.impose("on", 0)
    blind.command(move=is_down)
    assert (blind.outcome("move"), blind.decision().afterwards) == (outcome, afterwards)
    blind.impose("on", None)
    assert blind.state["on"] == afterwards
