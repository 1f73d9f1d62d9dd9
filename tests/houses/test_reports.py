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


@pytest.mark.parametrize(
    ("kind", "role", "rules", "outage"),
    [
        ("gpio", "contact", "cellar", "2 min"),
        ("gpio", "contact", "attic", "20 s"),
        ("mqtt", "alarm", "attic", "2 min"),
        ("mqtt", "contact", "attic", "20 s"),
    ],
)
def test_a_change_that_is_handed_on_late_opens_no_door(kind: str, role: str, rules: str, outage: str) -> None:
    play(f"""
        {house(kind, role, rules)}
        device motor mqtt on attic
        door home.gate.position on motor
        entry agent.rules.house.gate {{while: home.leak, do: {{home.gate.position: 100}}}}
        run 15 min
        stop node@cellar
        {LEAK}
        run {outage}
        start node@cellar
        run 60 s
        expect home.log = 12
        expect 0 writes to home.gate.position
    """)


NEWLINE = "\n"
OUTAGES = {
    "stop": ("stop rules/house", "start rules/house"),
    "crash": ("kill rules/house", "start rules/house"),
    "upgrade": ("shut down attic", "mend"),
    "split": ("cut attic from cellar", "heal"),
}
SAFETY = """
    relay home.main on board
    set home.main true
    entry agent.rules.house.flood {while: home.leak, level: safety, do: {home.main: false}}
    run 5 s
"""


def outage(name: str, steps: str) -> str:
    """The rules cannot see the sensor during these steps."""
    begin, end = OUTAGES[name]
    return f"{begin}\nrun 2 s\n{steps}\n{end}\nrun 60 s"


@pytest.mark.parametrize("name", OUTAGES)
@pytest.mark.parametrize(("kind", "role"), [("gpio", "contact"), ("mqtt", "alarm")])
def test_leaks_that_end_while_the_rules_cannot_see_them(kind: str, role: str, name: str) -> None:
    play(f"""
        {house(kind, role, "attic")}
        {LEAK}
        run 2 s
        {outage(name, f"{LEAK}run 3 s{LEAK}run 40 s")}
        expect home.log = 121212
        kill rules/house
        start rules/house
        run 90 s
        expect home.log = 121212
        expect no errors
    """)


@pytest.mark.parametrize("name", OUTAGES)
def test_a_leak_that_begins_anew_while_the_rules_cannot_see_it(name: str) -> None:
    play(f"""
        {house("gpio", "contact", "attic")}
        {outage(name, f"{LEAK}run 3 s{NEWLINE}turn home.leak true{NEWLINE}run 3 s")}
        expect home.log = 121
    """)


@pytest.mark.parametrize("name", OUTAGES)
def test_a_safety_rule_acts_on_a_leak_of_long_ago(name: str) -> None:
    play(f"""
        {house("knx", "contact", "attic")}
        {SAFETY}
        {outage(name, f"{LEAK}run 15 min")}
        expect real home.main = false
    """)


@pytest.mark.parametrize("name", ["crash", "split"])
@pytest.mark.parametrize("steps", [f"{LEAK}run 15 min", f"{LEAK}run 1 s" * 11], ids=["old", "many"])
def test_changes_that_are_not_played_are_reported(name: str, steps: str) -> None:
    play(f"""
        {house("gpio", "contact", "attic")}
        delete agent.rules.house.log
        run 5 s
        {outage(name, steps)}
        expect error unseen at rules.house
        {"run 61 min" if name == "crash" else "restart rules/house"}
        within 3 min expect no errors
    """)


@pytest.mark.parametrize("name", OUTAGES)
def test_an_outage_without_a_change_plays_nothing(name: str) -> None:
    play(f"""
        {house("modbus", "contact", "attic")}
        {outage(name, f"restart modbus/sensor{NEWLINE}run 15 min")}
        expect home.log = 0
        expect no errors
    """)


def test_a_change_that_had_no_effect_is_not_played_after_a_crash() -> None:
    play(f"""
        hosts attic
        device board gpio on attic
        contact home.leak on board
        relay home.siren on board
        entry home.armed false
        agent rules house on attic
        entry agent.rules.house.siren {{in: home, while: leak and armed, do: {{siren: true}}}}
        run 70 s
        {LEAK}
        run 1 s
        kill rules/house
        entry home.armed true
        start rules/house
        run 30 s
        expect 0 writes to home.siren
    """)


@pytest.mark.parametrize("fault", ["power off attic", "cut attic from cellar"])
@pytest.mark.parametrize("pause", ["0 s", "60 s"])
def test_a_leak_during_a_takeover_acts_once(fault: str, pause: str) -> None:
    play(f"""
        {house("gpio", "contact", "attic").replace("house on attic", "house on attic cellar")}
        expect attic leads
        {fault}
        run {pause}
        turn home.leak true
        run 0.5 s
        turn home.leak false
        run 60 s
        mend
        run 3 min
        expect home.log = 12
    """)


@pytest.mark.parametrize("name", ["stop", "split"])
def test_a_change_that_is_recalled_opens_no_door(name: str) -> None:
    play(f"""
        {house("gpio", "contact", "attic")}
        device motor mqtt on attic
        door home.gate.position on motor
        entry agent.rules.house.gate {{while: home.leak, do: {{home.gate.position: 100}}}}
        run 15 min
        {outage(name, f"{LEAK}run 20 s")}
        expect home.log = 12
        expect 0 writes to home.gate.position
    """)


@pytest.mark.parametrize(("how", "rules"), [("stop", "cellar"), ("kill", "attic")])
@pytest.mark.parametrize("kind", ["gpio", "knx"])
def test_a_leak_outlasts_an_agent_that_stops_while_its_node_is_away(kind: str, how: str, rules: str) -> None:
    play(f"""
        {house(kind, "contact", rules)}
        stop node@cellar
        {LEAK}
        run 2 s
        {how} {kind}/sensor
        run 30 s
        start node@cellar
        start {kind}/sensor
        run 60 s
        expect home.log = 12
        expect real home.siren = true
        restart {kind}/sensor
        run 30 s
        expect home.log = 12
        expect no errors
    """)


def test_changes_that_another_instance_has_overtaken_are_reported() -> None:
    play(f"""
        {house("knx", "contact", "attic")}
        agent knx sensor on attic
        run 30 s
        stop node@cellar
        turn home.leak true
        turn home.leak false
        stop knx/sensor@cellar
        run 60 s
        start node@cellar
        start knx/sensor@cellar
        run 30 s
        stop knx/sensor@attic
        run 60 s
        expect error overflow at knx.sensor
    """)


@pytest.mark.parametrize("how", ["stop", "kill"])
def test_a_live_message_between_the_stops_of_its_agent_and_its_node(how: str) -> None:
    play(f"""
        {house("mqtt", "alarm", "cellar").replace("hosts attic cellar", "hosts cellar")}
        stop mqtt/sensor
        {LEAK}
        run 10 s
        {how} node@cellar
        start node@cellar
        run 5 s
        start mqtt/sensor
        run 60 s
        expect home.log = 12
        restart node@cellar
        run 60 s
        expect home.log = 12
    """)
