"""A thermometer that reports by itself goes stale after 25 hours, in every agent."""

from __future__ import annotations

from typing import Any

import pytest

from kvagents.framework import Config, Input
from kvagents.framework.running import registry
from kvnode.core.path import Path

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


def test_a_knx_type_is_enough_unless_the_temperature_is_set():
    assert limit_of("knx", dpt="9.001") == 25 * 3600
    assert limit_of("knx", dpt="9.001", src=True) is None
