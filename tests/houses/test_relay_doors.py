"""A door of a relay and contacts on each bus, with its contact on another agent."""

from __future__ import annotations

import anyio
import pytest

from kvhouse.testing import House, play, run_house
from kvnode.core.path import Path
from kvnode.model.trial import HELD_BACK, TRIAL, HandOver

pytestmark = pytest.mark.slow


def house(bus: str, steps: str, relay: str = "") -> str:
    return f"""
        hosts pi
        device drive {bus} on pi
        device board gpio on pi
        relay home.west.relay on drive {{kind: switch, {relay}}}
        contact home.reed on board {{kind: open}}
        entry @.about.home.west {{type: door, contacts: [home.reed], travel: 10 s}}
        within 15 s expect home.west.position is fresh
        {steps}
    """


def pulses(text: str) -> int:
    return [write.value for write in play(text).channels["home.west.relay"].writes].count(True)


@pytest.mark.parametrize(("bus", "relay"), [("gpio", "mode: oneshot, t_on: 0.5"), ("modbus", ""), ("knx", "")])
def test_it_is_pulsed_once_and_only_from_the_other_end(bus: str, relay: str) -> None:
    steps = """
        set home.west closed
        expect outcome of home.west is done
        set home.west 100
        expect real home.west.relay = false
        turn home.reed true
        within 2 s expect outcome of home.west is done
        set home.west 0
        expect outcome of home.west is failed
        run 10 s
        set home.west open
        expect no errors
        set home.west 0
        within 12 s expect error stopped at BUS.drive
        turn home.reed false
        within 2 s expect no errors
        stop gpio/board@pi
        set home.west 100
        expect outcome of home.west is failed
        expect home.west.position is lost
    """
    assert pulses(house(bus, steps.replace("BUS", bus), relay)) == 2


def test_a_safety_rule_covers_the_relay_and_waits_for_a_moving_door() -> None:
    steps = """
        set home.storm true
        entry agent.rules.house.storm {while: home.storm, level: safety, do: {home.west: closed}}
        agent rules house on pi
        run 3 s
        set home.west.relay true
        expect outcome of home.west.relay is overruled
        turn home.reed true
        run 9 s
        expect home.west.movement = opening
        within 15 s expect home.west.movement = closing
        turn home.reed false
        within 2 s expect no errors
    """
    assert pulses(house("gpio", steps)) == 1


def test_a_relay_that_was_on_when_its_agent_died_is_released() -> None:
    steps = """
        entry home.west.position.set 100
        expect real home.west.relay = true
        kill modbus/drive@pi
        start modbus/drive@pi
        within 30 s expect real home.west.relay = false
    """
    assert pulses(house("modbus", steps)) == 1


def test_without_its_type_it_is_a_relay_again() -> None:
    steps = """
        set @.about.home.west {name: West}
        within 2 s expect home.west.position is missing
        set home.west.relay true
        run 5 s
        expect real home.west.relay = true
        expect no errors
    """
    assert pulses(house("gpio", steps)) == 1


def test_a_oneshot_does_not_take_a_position_for_seconds() -> None:
    steps = """
        set @.about.home.west {type: door}
        run 2 s
        set home.west 100
        expect outcome of home.west is failed
    """
    assert pulses(house("gpio", steps, "mode: oneshot, t_on: 0.5")) == 0


def test_a_trial_shows_the_door_and_hands_it_over_with_its_relay() -> None:
    async def story(home: House) -> None:
        position = Path.parse("home.west.position")
        await home.add_host("pi")
        await home.load({"@.trial": True})
        await home.add_device("bus", "mqtt", "pi")
        door = await home.wire("door", str(position), "bus", {"contacts": 1})
        await anyio.sleep(12)
        async with home.client() as kv:
            assert (await kv.get(position)).value == 100
            assert await kv.command("home.west", 0) == HELD_BACK
            await kv.set(TRIAL / position, HandOver(position, (position,)).value())
            await anyio.sleep(5)
            assert door.writes == []
            await kv.command("home.west", 0)
        assert len(door.writes) == 1

    run_house(story)


@pytest.mark.parametrize("contacts", [1, 2])
def test_opening_a_closing_door_fails_and_leaves_no_error(contacts: int) -> None:
    play(f"""
        hosts pi
        device bus mqtt on pi
        door home.garage.position on bus {{contacts: {contacts}}}
        run 16 s
        hold home.garage.position 0 for 60 s
        set home.garage.position 100
        expect outcome of home.garage.position is failed
        check laws
        expect real home.garage.position = 0
    """)


def test_a_door_that_is_on_its_way_gets_no_second_pulse() -> None:
    play("""
        hosts pi
        device bus mqtt on pi
        door home.garage.position on bus {contacts: 1}
        run 16 s
        set home.garage.position 0
        set home.garage.position 0
        check laws
        expect 1 write to home.garage.position
    """)
