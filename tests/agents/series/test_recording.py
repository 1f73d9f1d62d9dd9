"""From configuration and changes to points, in virtual time."""

from __future__ import annotations

from datetime import UTC, datetime
from typing import Any

import pytest

from kvagents.framework.past.track import SECOND
from kvagents.framework.planning.config import Config
from kvagents.series.catalogue import Catalogue
from kvagents.series.config import read_plan
from kvagents.series.recording import Recording
from kvagents.series.sampling import TimedValue
from kvagents.series.union import observed
from kvnode.client import ABSENT, Change
from kvnode.core.path import Path
from kvnode.model.sources import Source
from tests.agents.series.support import T0

ROOT = Path.parse("agent.series.house")
NO_DOT: Any = None


def at(second: float) -> datetime:
    return datetime.fromtimestamp(T0 / SECOND + second, UTC)


def config(**entries: Any) -> Config:
    return Config(ROOT, {ROOT / (name,): value for name, value in entries.items()})


class House:
    """``home.temp`` has a source, and goes stale after 100 s."""

    def __init__(self, last: TimedValue | None = None, **entries: Any) -> None:
        self.recording, self._stamp = Recording(lambda _: last), 0
        self.recording.configure(read_plan(config(**entries)).bindings[ROOT].rules, at(0))
        self.write(0, Source("onewire/x", Path.parse("agent.onewire.x"), 100).value(), "@.sources.home.temp")

    def write(self, second: float, value: Any, path: str = "home.temp", delay: float = 0) -> None:
        self._stamp += 1
        written = round(at(second).timestamp() * 1_000)
        change = Change(Path.parse(path), value, NO_DOT, self._stamp, "", None, None, written_ms=written)
        self.recording.take(change, at(second + delay))

    def points(self, now: float) -> list[tuple[int, Any]]:
        self.recording.tick(at(now))
        found = {time: value for _, points in self.recording.batches() for _, time, value in points}
        return [((time - T0) // SECOND, found[time]) for time in sorted(found)]


@pytest.mark.parametrize(
    ("rule", "written", "recorded"),
    [
        ({}, [1, 1, 1, ABSENT], [(0, 1), (20, 1), (30, None)]),
        ({}, [True, True, "eco", "x" * 256], [(0, True), (20, "eco"), (30, None)]),
        ({}, [1, float("inf"), 10**400, 2], [(0, 1), (10, None), (30, 2)]),
        ({"delta": 0.5}, [20, 20.1, 20.2, 25], [(0, 20), (20, 20.2), (30, 25)]),
        ({"interval": "30s"}, [1, 2, 3, 4], [(20, 3), (30, 4)]),
        ({"heartbeat": 20}, [1, 1, 1, 1], [(0, 1), (20, 1)]),
        ({"field": "a.b", "scale": 0.1, "offset": 1}, [{"a": {"b": 215}}, {"a": {"b": "x"}}], [(0, 22.5), (10, None)]),
        ({"digits": 1}, [20.04, "eco", True], [(0, 20.0), (10, "eco"), (20, True)]),
        ({"record": False}, [1], []),
    ],
)
def test_the_most_specific_rule_decides(rule: dict[str, Any], written: list[Any], recorded: list[Any]):
    house = House(exact={"pattern": "home.temp", **rule}, wide={"pattern": "home.#", "delta": 1000})
    for number, value in enumerate(written):
        house.write(number * 10, value)
    assert house.points(60) == recorded


def test_by_default_only_values_with_a_source_are_recorded_until_they_go_stale():
    house = House()
    house.write(1, 5, "home.note")
    house.write(2, 20)
    assert house.points(500) == [(2, 20), (102, None)]
    house.write(600, 20)
    assert house.points(601) == [(600, 20)]


def test_a_stopped_source_is_a_gap_and_a_late_value_overrules_its_end():
    house = House()
    house.write(0, 20)
    house.write(5, {"state": "stopped"}, "@.status.agent.onewire.x")
    assert house.points(5) == [(0, 20), (5, None)]
    house.write(9, {"state": "running"}, "@.status.agent.onewire.x")
    assert house.points(9) == [(9, 20)]
    house.write(8, 21, delay=2)
    assert house.points(10) == [(8, 21), (9, 21)]


@pytest.mark.parametrize(
    ("last", "recorded"), [(TimedValue(T0, 20), []), (TimedValue(observed(T0 + SECOND), None), [(50, 20)])]
)
def test_a_restart_repeats_nothing_and_ends_the_gap(last: TimedValue, recorded: list[Any]):
    house = House(last)
    house.write(0, 20)
    assert house.points(50) == recorded


def test_nothing_is_lost_within_a_millisecond_or_when_the_clock_is_set_back():
    house = House()
    for second, value in ((3600, 1), (3600, 2), (10, 3), (20, 4)):
        house.write(second, value)
    assert house.points(21) == [(10, 3), (20, 4), (3600, 1), (3600, 2)]


@pytest.mark.parametrize(
    ("entry", "message"),
    [
        ({"pattern": "a", "keep": 30}, "keep: expected at least one day"),
        ({"store": "influxdb"}, "choose from file, akumuli, graphite, influx"),
        ({"store": "influx"}, "url: expected a URL"),
        ({"store": "influx", "url": "http://eva:pw@db"}, "secrets file"),
        ({"url": "http://db"}, "store: influx"),
        ({"store": "graphite"}, "host: expected"),
        ({"store": "graphite", "host": "db", "name": "{room}"}, "braces"),
        ({"store": "graphite", "host": "db", "queue_bytes": "much"}, "256MB"),
    ],
)
def test_a_bad_entry_is_explained_and_suspends_expiry(entry: dict[str, Any], message: str):
    plan = read_plan(config(bad=entry))
    assert message in str(plan.problems[0])
    assert not plan.bindings[ROOT].is_complete


def test_values_are_judged_only_when_they_change_or_age(monkeypatch: pytest.MonkeyPatch) -> None:
    house, judged = House(), []
    house.write(1, 20.5)
    assert house.points(2) == [(1, 20.5)]
    judge = house.recording.catalogue.unknown_since
    monkeypatch.setattr(Catalogue, "unknown_since", lambda _, item, now: judged.append(now) or judge(item, now))
    assert [point for second in range(3, 200) for point in house.points(second)] == [(101, None)]
    assert judged == [at(101), at(102)]
