"""The pure model of a point: its meaning, its quality, the outcomes of its commands, and its device."""

from __future__ import annotations

from types import SimpleNamespace
from typing import Any

import pytest
from hypothesis import given
from hypothesis import strategies as st

from kvnode.core.path import Path
from kvnode.data.errors import ErrorRecord, Severity
from kvnode.model.devices import devices_of
from kvnode.model.outcomes import Last, result_of
from kvnode.model.point import describe
from kvnode.model.points import Points
from kvnode.model.quality import Verdict
from kvnode.model.sources import PartOf, Quality, Source
from kvnode.model.units import conversion
from tests.support.point_examples import EXAMPLES, NOW, SOURCE, ago, entries_of

P = Path.parse
X = P("home.x")


def index(entries: dict[str, Any]) -> Points:
    points = Points()
    for path, value in entries.items():
        points.take(P(path), value)
    return points


@pytest.mark.parametrize("case", EXAMPLES["verdicts"], ids=str)
def test_verdicts(case):
    source, written, status = entries_of(case)
    verdict = index({"@.sources.home.x": source, "@.status.agent.a.b": status}).judge(X, written, NOW)
    assert (verdict.quality, verdict.reason) == (case["is"], case.get("reason", ""))


@pytest.mark.parametrize("case", EXAMPLES["results"], ids=str)
def test_results(case):
    source = Source("a/b", X, set=X / "set", accepts=case.get("accepts", "level"))
    command = SimpleNamespace(dot="n~1:7", author=case.get("lease", "kv"), lease=case.get("lease"))
    verdict = Verdict(Quality(case.get("quality", "fresh")))
    assert result_of(source, command, Last.from_record({"last": case["last"]}), verdict).outcome == case["is"]


@pytest.mark.parametrize("case", EXAMPLES["points"], ids=str)
def test_units_and_limits(case):
    entries = {"@.sources.home.x": SOURCE | case["source"], "@.about.home.x": case.get("about")}
    point = index(entries | {"@.types.t": {"pattern": "home.+", **case.get("type", {})}}).point(X)
    assert (point.unit, point.min, point.max) == (case["unit"], case["min"], case["max"])


@pytest.mark.parametrize(
    ("code", "severity", "quality"),
    [("no_answer", Severity.ERROR, "lost"), ("conversion", Severity.ERROR, "fault"), ("x", Severity.WARNING, "fresh")],
)
def test_an_agent_without_down_is_judged_by_its_errors(code, severity, quality):
    _, written, status = entries_of({"status": {"down": None, "errors": 1}})
    record = ErrorRecord("a/b", P("agent.a.b.bus"), code, "it says 1234", severity, 1, NOW, ago(5), NOW).value()
    points = index({"@.sources.home.x": SOURCE, "@.status.agent.a.b": status, "@.errors.a.b.bus": record})
    verdict = points.judge(X, written, NOW)
    assert verdict.quality == quality
    assert ("1234" in verdict.reason) == (quality == "lost"), "a message that may quote a value is kept back"
    assert (P("@.errors.a.b"), True) in points.needs(X)
    points.take(P("@.status.agent.a.b"), status | {"down": []})
    assert points.judge(X, written, NOW).is_fresh, "an agent that publishes down is taken at its word"


NONSENSE = st.recursive(
    st.none() | st.booleans() | st.integers() | st.text(max_size=3) | st.just(X) | st.just(NOW),
    lambda inner: st.lists(inner, max_size=2) | st.dictionaries(st.sampled_from(["path", "dot", "outcome"]), inner),
    max_leaves=4,
)
KEYS = [
    "set",
    "kind",
    "unit",
    "min",
    "max",
    "options",
    "device",
    "accepts",
    "down",
    "since",
    "seen",
    "every",
    "state",
    "last",
    "pattern",
    "withdrawn",
]
PLACES = ["@.sources.home.x", "@.about.home.x", "@.status.agent.a.b", "@.types.t", "@.commands.a.b.home.x"]


@given(st.dictionaries(st.sampled_from(PLACES), st.dictionaries(st.sampled_from(KEYS), NONSENSE, max_size=4)))
def test_any_entries_give_a_verdict_with_a_reason(entries):
    points = index({path: SOURCE | {"state": "running"} | value for path, value in entries.items()})
    verdict = points.judge(X, None, NOW)
    assert not verdict.is_fresh
    assert points.point(X).path == X


def test_a_source_survives_the_tree():
    device = PartOf(P("home.box"), "charger", "Garage", "Maker", "Model")
    source = Source("a/b", X, 5, "current", "A", X / "set", "level", 6, 16, ("a",), True, device, "setting")
    assert Source.from_value(source.value()) == source


def parts(kinds: dict[str, str | None], device: PartOf | None = None) -> dict[str, dict[str, str]]:
    points = {P(path): describe(P(path), Source("a/b", X, kind=kind, device=device)) for path, kind in kinds.items()}
    return {
        f"{found.type.name} {path}": {name: str(point.path) for name, point in found.parts.items()}
        for path, found in devices_of(points).items()
    }


def test_a_light_is_found_by_its_kind_and_its_parts_by_name_or_kind():
    found = parts({"a": "light", "a.level": "brightness", "a.colour": None, "a.power": "power", "b": "temperature"})
    assert found == {"light a": {"switch": "a", "brightness": "a.level", "colour": "a.colour"}}


def test_a_declared_device_needs_no_value_at_its_own_path():
    found = parts({"a.position": "cover", "a.move": "move", "a.stop": "button"}, PartOf(P("a"), "cover"))
    assert found == {"cover a": {"position": "a.position", "move": "a.move", "stop": "a.stop"}}


def test_conversions():
    assert (conversion("kW", "W")(1.5), conversion("°F", "°C")(212)) == (1500, 100)
    assert conversion("kWh", "W") is conversion("W", "W") is None
