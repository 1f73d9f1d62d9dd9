"""The first readings of stand-ins, where a point's kind and unit do not suggest one."""

from __future__ import annotations

from typing import Any

import pytest

from kvagents.framework import Config
from kvagents.framework.running import registry
from kvnode.core.path import Path

NOW = 1_767_225_700


def samples(kind: str, entry: dict[str, Any]) -> dict[str, Any]:
    agent, root = registry.load(kind), Path(("agent", kind, "house"))
    (spec,) = agent.plan(Config(root, {root / "one": {"dest": "x", **entry}})).bindings.values()
    return {str(path): value for path, value in agent.sample_readings(spec, NOW).items()}


@pytest.mark.parametrize(
    ("kind", "entry", "numbers"),
    [
        ("gpio", {"chip": "a", "line": 1, "mode": "count", "rate": "y"}, ["x", "y"]),
        ("gpio", {"chip": "a", "line": 1}, []),
        ("wago", {"host": "a", "card": 1, "channel": 1, "mode": "count"}, ["x"]),
        ("wago", {"host": "a", "card": 1, "channel": 1}, []),
        ("modbus", {"host": "a", "register": 1}, ["x"]),
        ("modbus", {"host": "a", "register": 1, "register_type": "coil"}, []),
        ("modbus", {"host": "a", "register": 1, "kind": "temperature"}, []),
    ],
)
def test_counters_and_registers_are_numbers(kind: str, entry: dict[str, Any], numbers: list[str]) -> None:
    assert {path: repr(value) for path, value in samples(kind, entry).items()} == dict.fromkeys(numbers, "0")


def test_prices_are_a_series_that_covers_the_present() -> None:
    found = samples("http", {"service": "energy-charts", "market": "NL", "current": "y"})
    series = found["x"]
    assert 0 <= NOW - series["start"].timestamp() < series["step"]
    assert 0.1 < min(series["values"]) < max(series["values"]) < 0.5
    assert found["y"] == series["values"][0]
