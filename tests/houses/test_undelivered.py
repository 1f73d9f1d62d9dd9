"""An agent that stops names each last command that it could not deliver."""

from __future__ import annotations

import pytest

from kvhouse.testing import play

pytestmark = pytest.mark.slow


def undelivered(caplog: pytest.LogCaptureFixture) -> list[str]:
    return [message.partition(":")[0] for message in caplog.messages if "may not have been set" in message]


@pytest.mark.parametrize(
    ("bus", "fault"),
    [
        ("mqtt", ""),
        ("mqtt", "stop broker/bus@pi"),
        ("mqtt", "stop node@pi"),
        ("modbus", ""),
        ("modbus", "cut bus from pi loudly\nrun 30 s"),
        ("knx", "cut bus\nrun 150 s"),
    ],
)
def test_a_heater_that_stays_on_is_logged(caplog, bus, fault):
    play(f"""
        hosts pi
        device bus {bus} on pi
        relay home.heater on bus {{fail_safe: false}}
        run 9 s
        set home.heater true
        run 2 s
        {fault}
        run 1 s
        stop {bus}/bus
        run 6 s
        expect real home.heater = {"true" if fault else "false"}
    """)
    assert undelivered(caplog) == (["home.heater may not have been set to false"] if fault else [])


@pytest.mark.parametrize("fault", ["", "stop broker/bus@pi", "stop mqtt/bus", "stop node@pi"])
def test_a_valve_that_a_rule_leaves_open_is_logged(caplog, fault):
    play(f"""
        hosts pi
        device bus mqtt on pi
        relay home.valve on bus
        set home.go false
        entry agent.rules.house.water {{when: home.go, do: [home.valve: true, 3 min, home.valve: false]}}
        agent rules house on pi
        run 20 s
        set home.go true
        run 5 s
        {fault}
        run 1 s
        stop rules/house
        run 6 s
        expect real home.valve = {"true" if fault else "false"}
    """)
    warnings = undelivered(caplog)
    assert len(warnings) == bool(fault)
    assert all("home.valve" in warning and warning.endswith("to false") for warning in warnings)
