"""A device that a safety rule has made safe stays so, if a person, a rule or the rule's `else` says that."""

from __future__ import annotations

import pytest

from kvhouse.testing import play

pytestmark = pytest.mark.slow

MAIN = "home.cellar.main"
OFF_FOR_GOOD = "{MAIN: false}"
RESTORE = "{restore: MAIN}"


def writes_after_leak(otherwise: str, steps: str, *, bus: str = "mqtt", hosts: str = "pi", more: str = "") -> list:
    """Open the main, let a leak shut it, and return the changes that are written to it from then on."""
    text = f"""
        hosts {hosts}
        device bus {bus} on pi
        relay MAIN on bus
        set home.leak false
        set home.night false
        entry agent.rules.house.leak {{while: home.leak, level: safety, do: {{MAIN: false}}{otherwise}}}
        {more}
        agent rules house on {hosts.split()[-1]}
        run 20 s
        set MAIN true
        run 10 s
        set home.leak true
        within 5 s expect real MAIN = false
        run 10 s
        {steps}
    """
    values = [write.value for write in play(text.replace("MAIN", MAIN)).channels[MAIN].writes]
    later = values[values.index(False, values.index(True)) :]
    return [value for before, value in zip(later, later[1:], strict=False) if value != before]


DRY = "set home.leak false\nrun 60 s"


@pytest.mark.parametrize(("otherwise", "writes"), [("", []), (f", else: {RESTORE}", [True])])
def test_the_device_returns_only_on_request(otherwise, writes):
    assert writes_after_leak(otherwise, f"{DRY}\nexpect no errors") == writes


@pytest.mark.parametrize("bus", ["mqtt", "knx", "modbus", "gpio"])
def test_an_agreeing_command_is_done_and_applies_afterwards(bus):
    steps = f"set MAIN false\nexpect outcome of MAIN is done\n{DRY}\nexpect no errors"
    assert writes_after_leak("", steps, bus=bus) == []


@pytest.mark.parametrize("otherwise", [RESTORE, "{MAIN: true}", "[20 s, {restore: MAIN}]"])
def test_an_agreeing_command_goes_before_else(otherwise):
    assert writes_after_leak(f", else: {otherwise}", f"set MAIN false\n{DRY}\nexpect no errors") == []


@pytest.mark.parametrize(
    "then",
    [
        "set MAIN true\nexpect outcome of MAIN is overruled",
        "kill mqtt/bus@pi\nstart mqtt/bus@pi\nrun 20 s",
        "power off pi\nrun 5 min\npower on pi\nrun 60 s",
    ],
)
def test_an_agreeing_command_outlasts_a_refusal_and_an_outage(then):
    assert writes_after_leak("", f"set MAIN false\nrun 5 s\n{then}\n{DRY}") == []


def test_an_agreeing_hold_keeps_a_rule_away_until_it_ends():
    rule = "entry agent.rules.house.night {while: home.night, do: {MAIN: true}}"
    steps = f"hold MAIN false for 10 min\nset home.night true\n{DRY}\nexpect real MAIN = false\nrun 10 min"
    assert writes_after_leak("", steps, more=rule) == [True]


@pytest.mark.parametrize("cause", ["when", "while"])
def test_a_rule_that_agrees_for_a_moment_counts_too(cause):
    rule = f"entry agent.rules.house.night {{{cause}: home.night, do: {{MAIN: false}}}}"
    assert writes_after_leak("", f"set home.night true\nrun 5 s\nset home.night false\nrun 5 s\n{DRY}", more=rule) == []


@pytest.mark.parametrize("otherwise", [OFF_FOR_GOOD, f"[20 s, {OFF_FOR_GOOD}]"])
@pytest.mark.parametrize("hosts", ["pi", "pi attic"])
def test_else_follows_the_held_value_directly(otherwise, hosts):
    steps = f"{DRY}\nexpect no errors\nset MAIN true\nexpect outcome of MAIN is done"
    assert writes_after_leak(f", else: {otherwise}", steps, hosts=hosts) == [True]


@pytest.mark.parametrize(
    ("begin", "end"),
    [("kill mqtt/bus@pi", "start mqtt/bus@pi"), ("cut attic", "heal"), ("power off bus", "power on bus")],
)
def test_else_follows_directly_although_the_rule_ends_during_an_outage(begin, end):
    steps = f"{begin}\nset home.leak false on attic\nrun 3 min\n{end}\nrun 3 min\nset MAIN true\nrun 5 s"
    assert writes_after_leak(f", else: {OFF_FOR_GOOD}", steps, hosts="pi attic") == [True]


def test_a_delayed_else_leaves_the_device_at_the_held_value_until_then():
    steps = f"{DRY}\nexpect real MAIN = false\nrun 5 min"
    assert writes_after_leak(", else: [5 min, {restore: MAIN}]", steps) == [True]


def test_a_number_goes_straight_from_the_held_value_to_that_of_else():
    text = """
        hosts pi
        device motor modbus on pi
        setpoint home.awning on motor
        set home.storm false
        entry agent.rules.house.storm {while: home.storm, level: safety, do: {home.awning: 0}, else: {home.awning: 30}}
        agent rules house on pi
        run 20 s
        set home.awning 100
        set home.storm true
        run 10 s
        set home.storm false
        run 10 s
    """
    assert [write.value for write in play(text).channels["home.awning"].writes] == [100, 0, 30]


def test_else_still_opens_a_door_that_the_rule_has_held_shut():
    text = """
        hosts pi
        device bus mqtt on pi
        door home.gate on bus
        set home.storm false
        entry agent.rules.house.storm {while: home.storm, level: safety, do: {home.gate: 0}, else: {home.gate: 100}}
        agent rules house on pi
        run 20 s
        set home.storm true
        run 60 s
        set home.storm false
        within 60 s expect real home.gate = 100
    """
    play(text)
