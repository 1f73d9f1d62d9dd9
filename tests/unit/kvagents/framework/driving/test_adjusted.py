"""A number that a device takes in place of the wanted one is either an adjustment or a failure."""

from __future__ import annotations

import pytest

from tests.unit.kvagents.framework.driving.bench import relay


@pytest.mark.parametrize(
    ("kind", "before", "wanted", "taken", "outcome"),
    [
        ("setpoint", 21, 22.3, 22.5, "adjusted"),
        ("setpoint", 23, 21.9, 21, "adjusted"),
        ("setpoint", 21.2, 21.3, 21, "adjusted"),
        ("setpoint", 21, 30, 24, "adjusted"),
        ("setpoint", 21, 22, 26, "failed"),
        ("setpoint", 26, 22, 16, "failed"),
        ("setpoint", 22, 22, 16, "failed"),
        ("setpoint", 18, 18.5, 15.5, "failed"),
        ("temperature", 40, 50, 55, "failed"),
        ("brightness", 0, 3, 10, "adjusted"),
        ("brightness", 50, 1, 10, "adjusted"),
    ],
)
def test_only_rounding_and_limits_are_adjustments(kind, before, wanted, taken, outcome):
    device = relay(kind, before)
    device.takes = lambda value: taken
    device.wish(on=wanted)
    device.run(200)
    assert (device.outcome(), device.errors) == (outcome, {"on": "read_back"} if outcome == "failed" else {})


def test_an_overshoot_stays_an_error_until_the_thermostat_obeys():
    thermostat = relay("setpoint", 21)
    thermostat.takes = lambda value: 26
    for wanted in (22, 23):
        thermostat.wish(on=wanted)
        thermostat.run(5000)
        assert thermostat.errors == {"on": "read_back"}
    thermostat.takes = lambda value: value
    thermostat.wish(on=22)
    thermostat.run(60)
    assert (thermostat.outcome(), thermostat.errors) == ("done", {})
