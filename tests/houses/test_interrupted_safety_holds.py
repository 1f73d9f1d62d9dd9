"""The beginning and the end of a safety hold reach a device although its agent is interrupted. A door moves once."""

from __future__ import annotations

import pytest

from kvhouse.testing import play

pytestmark = pytest.mark.slow

DOORS = ["", "{contacts: 1}", "{contacts: 2}"]
INTERRUPTIONS = {
    "restart": "restart mqtt/bus@pi",
    "crash": "kill mqtt/bus@pi\nstart mqtt/bus@pi",
    "two restarts": "restart mqtt/bus@pi\nrun 20 s\nrestart mqtt/bus@pi",
    "blackout": "power off pi\nrun 5 min\npower on pi",
}


def play_house(door: str, safe: int, steps: str) -> None:
    """The gate begins at the other end, where one write has taken it if it is shut."""
    text = f"""
        hosts pi
        device bus mqtt on pi
        door GATE on bus {door}
        set home.danger false
        entry agent.rules.house.danger {{while: home.danger, level: safety, do: {{GATE: {safe}}}}}
        agent rules house on pi
        run 20 s
        {"set GATE 0" if safe else ""}
        run 40 s
        {steps}
    """
    play(text.replace("GATE", "home.gate.position" if door else "home.gate"))


def danger_while_offline(interruption: str) -> str:
    return f"""
        power off bus
        run 3 min
        set home.danger true
        run 30 s
        {INTERRUPTIONS[interruption]}
        run 30 s
        power on bus
        run 3 min
    """


@pytest.mark.parametrize("door", DOORS)
@pytest.mark.parametrize("interruption", INTERRUPTIONS)
def test_a_gate_that_was_offline_closes_at_its_return(door: str, interruption: str) -> None:
    checks = """
        expect real GATE = 0
        expect 1 write to GATE
        expect no errors
    """
    play_house(door, 0, danger_while_offline(interruption) + checks)


def test_a_restart_does_not_keep_a_gate_from_opening() -> None:
    play_house("", 100, danger_while_offline("restart") + "expect real GATE = 100")


@pytest.mark.parametrize("door", DOORS[:2])
def test_no_gate_opens_for_a_danger_from_before_a_blackout(door: str) -> None:
    checks = """
        expect real GATE = 0
        expect error safety at mqtt.bus
        set home.danger false
        within 10 s expect no errors
    """
    play_house(door, 100, danger_while_offline("blackout") + checks)


@pytest.mark.parametrize("door", DOORS[:2])
@pytest.mark.parametrize("interruption", ["crash", "blackout"])
def test_a_gate_that_has_turned_back_stays_open_with_an_error(door: str, interruption: str) -> None:
    steps = f"""
        bus jams
        {danger_while_offline("restart")}
        expect error stopped at mqtt.bus
        {INTERRUPTIONS[interruption]}
        run 3 min
        expect 1 write to GATE
        expect error safety at mqtt.bus
    """
    play_house(door, 0, steps)


@pytest.mark.parametrize("door", DOORS[:2])
def test_a_crash_while_the_gate_closes_sends_nothing_more(door: str) -> None:
    steps = f"""
        set home.danger true
        run 0.3 s
        {INTERRUPTIONS["crash"]}
        run 2 min
        expect real GATE = 0
        expect 1 write to GATE
        expect no errors
    """
    play_house(door, 0, steps)


@pytest.mark.parametrize("door", DOORS[:2])
def test_a_gate_that_turns_back_while_its_agent_is_dead_has_an_error(door: str) -> None:
    steps = """
        bus jams
        set home.danger true
        run 2 s
        kill mqtt/bus@pi
        run 1 min
        start mqtt/bus@pi
        run 2 min
        expect 1 write to GATE
        expect error safety at mqtt.bus
    """
    play_house(door, 0, steps)


@pytest.mark.parametrize("door", ["home.gate on bus", "home.gate.position on bus {contacts: 1}"])
def test_a_standby_closes_the_gate_that_the_lead_could_not_reach(door: str) -> None:
    text = f"""
        hosts attic cellar
        router
        address
        device bus mqtt on attic
        agent mqtt bus on cellar
        door {door}
        set home.danger false
        entry agent.rules.house.danger {{while: home.danger, level: safety, do: {{GATE: 0}}}}
        agent rules house on attic cellar
        run 1 min
        expect attic leads
        power off bus
        run 3 min
        set home.danger true
        run 30 s
        power off attic
        run 1 min
        power on bus
        run 2 min
        expect real GATE = 0
        power on attic
        run 2 min
        expect 1 write to GATE
        expect no errors
    """
    play(text.replace("GATE", door.partition(" ")[0]))


@pytest.mark.parametrize("bus", ["mqtt", "modbus", "knx"])
def test_a_heater_that_is_offline_when_the_hold_ends_is_switched_on_again(bus: str) -> None:
    play(f"""
        hosts pi
        device bus {bus} on pi
        relay home.heater on bus
        set home.danger false
        entry agent.rules.house.danger {{while: home.danger, level: safety, do: {{home.heater: false}}}}
        agent rules house on pi
        run 20 s
        set home.heater true
        set home.danger true
        run 10 s
        cut bus
        run 4 min
        set home.danger false
        run 30 s
        restart {bus}/bus@pi
        run 30 s
        expect real home.heater = false
        heal
        within 2 min expect real home.heater = true
    """)
