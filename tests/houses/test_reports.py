"""Each change of an on/off input that a device reports reaches the rules, in order, through bursts and restarts."""

from __future__ import annotations

import pytest

from kvhouse.testing import play

pytestmark = pytest.mark.slow

INPUTS = [("gpio", "contact"), ("knx", "contact"), ("modbus", "contact"), ("mqtt", "contact"), ("mqtt", "alarm")]
HOUSE = """
    hosts attic cellar
    device sensor {kind} on cellar
    device board gpio on {rules}
    {role} home.leak on sensor
    relay home.siren on board
    entry home.log 0
    agent rules house on {rules}
    entry agent.rules.house.log {{in: home, when: leak, do: {{log: {{expr: "log * 10 + (1 if value else 2)"}}}}}}
    entry agent.rules.house.siren {{while: home.leak, do: {{home.siren: true}}}}
    turn home.leak false
    run 90 s
"""
"""The log gains the digit 1 for wet, and 2 for dry."""
LEAK = """
    turn home.leak true
    run 3 s
    turn home.leak false
"""


def house(kind: str, role: str, rules: str) -> str:
    """The sensor is in the cellar, and the rules run on the host `rules`."""
    return HOUSE.format(kind=kind, role=role, rules=rules)


@pytest.mark.parametrize(("how", "rules"), [("stop", "cellar"), ("kill", "attic")])
@pytest.mark.parametrize(("kind", "role"), INPUTS)
def test_a_leak_that_ends_while_the_node_is_away(kind: str, role: str, how: str, rules: str) -> None:
    play(f"""
        {house(kind, role, rules)}
        {how} node@cellar
        {LEAK}
        run 10 s
        start node@cellar
        run 60 s
        expect home.log = 12
        expect real home.siren = true
        expect home.leak = false
    """)


@pytest.mark.parametrize(("kind", "role"), [one for one in INPUTS if one[0] != "modbus"])
def test_changes_that_reach_the_rules_in_one_burst(kind: str, role: str) -> None:
    play(f"""
        {house(kind, role, "attic")}
        suspend attic
        turn home.leak true
        turn home.leak false
        turn home.leak true
        turn home.leak false
        wake attic
        run 30 s
        expect home.log = 1212
        expect real home.siren = true
    """)


@pytest.mark.parametrize(("how", "rules"), [("stop", "cellar"), ("kill", "attic")])
@pytest.mark.parametrize("role", ["contact", "alarm"])
def test_a_leak_that_ends_while_the_mqtt_agent_is_away(how: str, role: str, rules: str) -> None:
    play(f"""
        {house("mqtt", role, rules)}
        {how} mqtt/sensor
        {LEAK}
        start mqtt/sensor
        run 60 s
        expect home.log = 12
        expect real home.siren = true
    """)


@pytest.mark.parametrize(("kind", "role", "rules"), [("gpio", "contact", "cellar"), ("mqtt", "alarm", "attic")])
def test_a_change_that_is_handed_on_late_opens_no_door(kind: str, role: str, rules: str) -> None:
    play(f"""
        {house(kind, role, rules)}
        device motor mqtt on attic
        door home.gate.position on motor
        entry agent.rules.house.gate {{while: home.leak, do: {{home.gate.position: 100}}}}
        run 15 min
        stop node@cellar
        {LEAK}
        run 2 min
        start node@cellar
        run 60 s
        expect home.log = 12
        expect 0 writes to home.gate.position
    """)
