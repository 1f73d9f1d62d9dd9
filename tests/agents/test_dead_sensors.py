"""A thermometer that reports by itself goes stale after 25 hours, in every agent. A target never does."""

from __future__ import annotations

from typing import Any

import anyio
import pytest

from kvagents.framework import Config, Input
from kvagents.framework.running import registry
from kvagents.mqtt.agent import Mqtt
from kvagents.rules.agent import Rules
from kvnode.core.path import Path
from tests.agents.hass.house import entities, show, source
from tests.agents.mqtt.test_outages import house, quality, say, sensors
from tests.support.virtual_node import anyio_backend, running

__all__ = ["anyio_backend"]

SHORT_DAY_S = 300.0
BOUND = {
    "mqtt": ({}, {"topic": "attic/temp"}),
    "knx": ({"routing": True}, {"address": "1/0/1"}),
    "esphome": ({}, {"host": "127.0.0.1", "entity": "temp"}),
    "dbus": (
        {"bus": "system"},
        {"service": "org.example", "object": "/a", "interface": "org.example.A", "property": "Temp"},
    ),
}


def limit_of(agent: str, **attributes: Any) -> float | None:
    kind = registry.load(agent)
    root = Path(("agent", agent, "house"))
    own, binding = BOUND[agent]
    plan = kind.plan(Config(root, {root: own, root / "x": {**binding, "dest": "home.x", **attributes}}))
    assert plan.problems == ()
    (input,) = (flow for spec in plan.bindings.values() for flow in kind.flows(spec) if isinstance(flow, Input))
    return input.stale_after_s


@pytest.mark.parametrize("agent", BOUND)
@pytest.mark.parametrize(
    ("attributes", "limit_s"),
    [
        ({"kind": "temperature"}, 25 * 3600),
        ({"kind": "humidity"}, 25 * 3600),
        ({"kind": "temperature", "stale_after": None}, None),
        ({"kind": "temperature", "stale_after": 600}, 600),
        ({"kind": "temperature", "category": "diagnostic"}, None),
        ({"kind": "setpoint"}, None),
    ],
)
def test_the_default_limit(agent: str, attributes: dict[str, Any], limit_s: float | None):
    assert limit_of(agent, **attributes) == limit_s


@pytest.mark.parametrize(("dpt", "kind"), [("9.001", "temperature"), ("9.007", "humidity")])
def test_a_knx_type_does_not_say_that_a_value_is_measured(dpt: str, kind: str):
    assert limit_of("knx", dpt=dpt) is None
    assert limit_of("knx", dpt=dpt, kind=kind) == 25 * 3600
    assert limit_of("knx", dpt=dpt, kind=kind, src=True) is None


@pytest.fixture
def short_day(monkeypatch: pytest.MonkeyPatch) -> None:
    """Two agents need too long for 25 hours, even in virtual time."""
    for module in ("framework.planning.attributes", "framework.tree.reporter", "mqtt.adopted"):
        monkeypatch.setattr(f"kvagents.{module}.SILENT_S", SHORT_DAY_S)
    for module in ("sources", "points", "quality"):
        monkeypatch.setattr(f"kvnode.model.{module}.SILENT_S", SHORT_DAY_S)


@pytest.mark.anyio
@pytest.mark.slow
@pytest.mark.usefixtures("short_day")
@pytest.mark.parametrize(
    ("announced", "about", "is_measured"),
    [
        ({"state_class": "measurement"}, {}, True),
        ({"state_class": "measurement"}, {"kind": "temperature", "role": "reading"}, True),
        ({}, {}, False),
        ({"state_class": "measurement"}, {"kind": "setpoint"}, False),
        ({"state_class": "measurement"}, {"role": "setting"}, False),
    ],
)
async def test_an_announced_temperature_ages_only_if_it_is_measured(announced, about, is_measured: bool):
    tank = sensors("tank", "t", device_class="temperature", unit_of_measurement="°C", **announced)
    rule = {"in": "home.tank", "while": "t > 40", "do": {"home.heater": True}, "else": {"home.heater": False}}
    tree = house(tank, {"@.about.home.tank.t": about, "agent.rules.house.heat": rule})
    async with running(Mqtt(), tree), running(Rules(), tree):
        await say(tree, "z/tank/availability", "online")
        await say(tree, "z/tank", {"t": 55})
        await anyio.sleep(SHORT_DAY_S + 130)  # in virtual time
        assert await quality(tree, "home.tank.t") == ("stale" if is_measured else "fresh")
        assert tree.errors() == (["no reading of home.tank.t for more than 300 s"] if is_measured else [])
        assert tree.at("home.heater") is not is_measured


@pytest.mark.parametrize(("about", "expires"), [({}, True), ({"kind": "setpoint"}, False)])
def test_a_corrected_target_does_not_expire_in_home_assistant(about: dict[str, str], expires: bool):
    shown = entities(show({"home.t": source("temperature", stale_after=25 * 3600)}, {"home.t": about}))
    assert ("exp_aft" in shown["home.t"]) is expires
