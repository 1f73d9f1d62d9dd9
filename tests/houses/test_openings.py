"""A person's command that opens an entrance is sent within ten seconds or never, and a new rule moves no door."""

from __future__ import annotations

import pytest

from kvhouse.testing import play

pytestmark = pytest.mark.slow

OPENERS = {
    "mqtt lock": ("mqtt", "relay home.way on bus {kind: lock}", "home.way", "false"),
    "modbus lock": ("modbus", "relay home.way on bus {kind: lock}", "home.way", "false"),
    "knx lock": ("knx", "relay home.way on bus {kind: lock}", "home.way", "false"),
    "gpio lock": ("gpio", "relay home.way on bus {kind: lock}", "home.way", "false"),
    "garage door": ("mqtt", "door home.gate.position on bus", "home.gate.position", "100"),
    "relay and contact": ("mqtt", "door home.gate.position on bus {contacts: 1}", "home.gate.position", "100"),
    "pulse": ("mqtt", "pulse home.yard_gate on bus", "home.yard_gate", "true"),
    "buzzer": ("mqtt", "action home.door_opener on bus {kind: button}", "home.door_opener", "true"),
}
EACH_OPENER = pytest.mark.parametrize(("bus", "wire", "path", "value"), OPENERS.values(), ids=list(OPENERS))


def house(bus: str, wire: str) -> str:
    return f"""
        hosts attic cellar
        device bus {bus} on cellar
        {wire}
        entry agent.rules.house {{zone: UTC}}
        agent rules house on attic
        run 20 s
        {"turn home.way true" if "lock" in wire and bus != "gpio" else ""}
        {"turn home.gate.position 0" if "contacts" in wire else ""}
        run 30 s
    """


def moves(wire: str, path: str, count: int) -> str:
    """The simulated door of a relay counts no writes."""
    return f"expect real {path} = {100 * count}" if "contacts" in wire else f"expect {count} writes to {path}"


def answers(script: str) -> list[str]:
    return [outcome for _, outcome in play(script).answers]


@EACH_OPENER
@pytest.mark.parametrize("route", ["set {path} {value}", "try hold {path} {value} for 1 h", "entry {path}.set {value}"])
@pytest.mark.parametrize(
    ("fault", "end"),
    [("cut attic from cellar", "heal"), ("stop {bus}/bus", "start {bus}/bus")],
    ids=["split", "stopped agent"],
)
def test_a_late_opening_is_not_sent(bus, wire, path, value, route, fault, end):
    play(f"""
        {house(bus, wire)}
        {fault.format(bus=bus)}
        {route.format(path=path, value=value)}
        run {11 if route.startswith("entry") else 0.1} s
        {end.format(bus=bus)}
        run 2 min
        {moves(wire, path, 0)}
        set {path} {value}
        within 30 s {moves(wire, path, 1)}
    """)


@EACH_OPENER
def test_the_client_outlasts_a_short_split(bus, wire, path, value):
    script = f"""
        {house(bus, wire)}
        stop {bus}/bus
        meanwhile set {path} {value}
        run 6 s
        start {bus}/bus
        run 30 s
        {moves(wire, path, 1)}
    """
    assert answers(script) in (["done"], ["sent"])


@EACH_OPENER
def test_the_client_says_that_an_unanswered_opening_has_failed(bus, wire, path, value):
    assert answers(f"{house(bus, wire)}\ncut attic from cellar\nset {path} {value}") == ["failed"]


@EACH_OPENER
def test_an_opening_that_is_dated_ahead_is_refused(bus, wire, path, value):
    play(f"""
        {house(bus, wire)}
        clock of attic is 30 s ahead
        run 1 min
        set {path} {value}
        expect outcome of {path} is expired
        {moves(wire, path, 0)}
    """)


@pytest.mark.parametrize(
    ("wire", "path", "before", "value"),
    [
        ("relay home.way on bus {kind: lock}", "home.way", "false", "true"),
        ("door home.gate.position on bus", "home.gate.position", "100", "0"),
        ("relay home.lamp on bus", "home.lamp", "false", "true"),
    ],
)
def test_other_commands_keep_their_minute(wire, path, before, value):
    play(f"""
        {house("mqtt", wire)}
        set {path} {before}
        run 30 s
        cut attic from cellar
        set {path} {value}
        run 15 s
        heal
        within 50 s expect real {path} = {value}
    """)


def test_a_rule_keeps_its_minute():
    play(f"""
        {house("mqtt", "relay home.way on bus {kind: lock}")}
        entry agent.rules.house.open {{when: home.go, do: {{home.way: false}}}}
        set home.way true
        run 20 s
        cut attic from cellar
        send home.go 1
        run 15 s
        heal
        within 30 s expect real home.way = false
    """)


@EACH_OPENER
@pytest.mark.parametrize(
    "condition", ["while: home.guest", "during: '00:00-23:59'", "when: home.guest, initially: act"]
)
def test_a_new_rule_moves_no_door(bus, wire, path, value, condition):
    play(f"""
        {house(bus, wire)}
        relay home.lamp on bus
        entry home.guest true
        run 20 s
        entry agent.rules.house.open {{{condition}, do: {{{path}: {value}, home.lamp: true}}}}
        run 2 min
        expect real home.lamp = true
        {moves(wire, path, 0)}
    """)


@EACH_OPENER
def test_a_new_rule_moves_its_door_at_the_next_cause(bus, wire, path, value):
    play(f"""
        {house(bus, wire)}
        entry home.guest false
        run 20 s
        entry agent.rules.house.open {{while: home.guest, do: {{{path}: {value}}}}}
        run 1 s
        entry home.guest true
        within 30 s {moves(wire, path, 1)}
        expect no errors
    """)
