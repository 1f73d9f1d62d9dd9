"""The reports that count as presses, and the inputs that give commands."""

import pytest

from kvagents.framework import IDENTITY, Filter, Input, Report, may_command
from kvagents.framework.planning.presses import Presses
from kvagents.framework.running.rights import grants_of, rights_from
from kvagents.framework.running.survey import survey
from kvnode.core.path import Path

P = Path.parse
STATE, STORED, CHANGE, PRESS = Report


def given(dest="home.fan.set", *, delta=0.0, stale_after_s=None, **more):
    return Input(P("agent.x.house.key"), P(dest), IDENTITY, Filter(delta), stale_after_s, **more)


def pressed(input, reports, *, every_s=400):
    presses = Presses(input)
    timed = enumerate(reports)
    return [value for at, (value, report) in timed if presses.take(value, report, at * every_s, was_lost=False)]


@pytest.mark.parametrize(
    ("reports", "presses"),
    [
        ([(True, STATE), (True, STATE), (False, STATE)], [False]),
        ([(True, STORED), (False, STORED), (False, CHANGE), (True, CHANGE)], [True]),
        ([(True, CHANGE), (True, CHANGE)], [True]),
        ([(True, STORED), (True, PRESS), (True, PRESS)], [True, True]),
    ],
)
def test_a_switch(reports, presses):
    assert pressed(given(kind="switch"), reports) == presses


def test_each_event_is_a_press_unless_it_was_stored():
    assert pressed(given(is_event=True), [("old", STORED), ("short", STATE), ("short", STATE)]) == ["short", "short"]


def test_a_dial_commands_only_when_it_is_turned_beyond_its_delta():
    reports = [(value, STATE) for value in (20, 20, 20.3, 20.6, 20.6)]
    assert pressed(given(kind="setpoint", unit="°C", delta=0.5), reports) == [20.6]


def test_a_measurement_is_passed_on_with_its_heartbeat():
    reports = [(19, STORED), *[(20, STATE)] * 3]
    assert pressed(given(kind="temperature", unit="°C"), reports, every_s=200) == [20, 20]


@pytest.mark.parametrize(("gap_s", "is_press"), [(5, True), (120, False)])
def test_a_change_during_a_long_loss_is_not_a_press(gap_s, is_press):
    presses = Presses(given())
    presses.take(False, STATE, 0, was_lost=False)
    assert presses.take(True, STATE, gap_s, was_lost=True) is is_press


@pytest.mark.parametrize(
    ("input", "commands"),
    [
        (given(kind="open"), True),
        (given("home.set.valve", kind="temperature", unit="°C"), True),
        (given("orders.fan", kind="switch"), True),
        (given("orders.fan"), True),
        (given("home.outside", kind="temperature", unit="°C"), False),
        (given("home.register", stale_after_s=660), False),
        (given("home.door", kind="open"), False),
        (given("home.bell", is_event=True), False),
        (given("home.lamp", kind="light", set=P("home.lamp.set")), False),
    ],
)
def test_inputs_that_may_command(input, commands):
    assert may_command(input) is commands


@pytest.mark.parametrize("path", ["home.fan.set", "orders.fan"])
def test_buttons_of_one_device_are_no_points_and_may_read_its_declaration(path):
    entries = {
        "agent.gpio.house": {"chip": "gpiochip0"},
        "agent.gpio.house.fan": {"line": 4, "mode": "write", "state": "home.fan", "src": path},
        "agent.knx.house": {"host": "gateway.lan"},
        "agent.knx.house.hall": {"address": "5/0/1", "kind": "switch", "dest": path},
        "agent.knx.house.bed": {"address": "5/0/2", "kind": "switch", "dest": path},
    }
    found = survey({P(entry): value for entry, value in entries.items()})
    assert (list(found.points), found.problems) == ([P("home.fan")], [])
    rights = rights_from(grants_of(found, found.kinds, found.uses)["knx-house"])
    assert rights.reads(P("@.sources.home.fan"))
    assert not rights.reads(P("home.fan"))
