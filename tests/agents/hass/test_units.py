"""Home Assistant shows temperatures as the page does."""

from __future__ import annotations

from dataclasses import replace

import pytest
from jinja2.sandbox import ImmutableSandboxedEnvironment

from kvagents.framework import Config
from kvagents.hass.config import read_plan
from kvagents.hass.view import View
from kvnode.client import ABSENT
from kvnode.model.locale import LOCALE
from tests.agents.hass.house import P, entities, show, source
from tests.agents.hass.test_components import check

AGENT = P("agent.hass.house")


@pytest.mark.parametrize(
    ("unit", "stored", "shown"),
    [
        ("°C", "mon-fri 06:00 21, 22:00 17; sat 08:00 22.5", "mon-fri 06:00 70 °F, 22:00 63 °F; sat 08:00 73 °F"),
        ("°C", "away 2027-01-02T08:00..2027-01-09T16:00 -20", "away 2027-01-02T08:00..2027-01-09T16:00 -4 °F"),
        ("°C", "mon 06:00 68 °F", "mon 06:00 68 °F"),
        ("°F", "mon 06:00 68", "mon 06:00 68"),
        ("%", "mon 06:00 21", "mon 06:00 21"),
    ],
)
def test_a_week_follows_the_households_locale(unit, stored, shown):
    view = View(*read_plan(Config(AGENT, {AGENT: {"pattern": "home.#"}})).bindings.values())
    view.take(P("@.about.home.week"), {"kind": "week", "unit": unit})
    for tag, state in (("en-US", shown), (ABSENT, stored)):
        assert view.take(LOCALE, tag)
        check(view.devices)
        template = entities(list(view.devices))["home.week"]["val_tpl"]
        assert ImmutableSandboxedEnvironment().from_string(template).render(value=stored) == state


def test_a_thermostat_in_fahrenheit_is_announced_as_one():
    target = replace(source("setpoint", "home.den.set.target"), unit="°F")
    room = {"home.den.temp": source("temperature"), "home.den.target": target}
    climate = entities(show(room, {"home.den": {"kind": "climate"}}))["home.den"]
    assert (climate["temp_unit"], climate["min_temp"]) == ("F", 32)
    assert ImmutableSandboxedEnvironment().from_string(climate["curr_temp_tpl"]).render(value="20") == "68.0"
