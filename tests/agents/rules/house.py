"""Rules as people write them, in a house in virtual time."""

from __future__ import annotations

from collections.abc import Mapping
from datetime import datetime
from typing import Any
from zoneinfo import ZoneInfo

from kvagents.framework.planning.config import Config, Plan
from kvagents.rules.checking.checks import read_plan
from kvagents.rules.parsing.rule import Rule
from kvagents.rules.simulation.virtual import VirtualHouse
from kvnode.core.path import Path
from kvnode.model.sources import Source, source_of

BERLIN = ZoneInfo("Europe/Berlin")
HOUSE = {"zone": "Europe/Berlin", "place": [52.5, 13.4]}
ROOT = Path.parse("agent.rules.house")


def at(clock: str, day: int = 4) -> datetime:
    """A time of the first week of June 2026, which begins on Monday."""
    hour, minute, *second = map(int, clock.split(":"))
    return datetime(2026, 6, day, hour, minute, *second, tzinfo=BERLIN)


def plan(
    rules: Mapping[str, Any],
    house: Mapping[str, Any] = HOUSE,
    sources: Mapping[str, Source] = {},
    about: Mapping[str, Any] = {},
) -> Plan[Rule]:
    """What the agent makes of them. `about` has the annotations of paths, or just their kinds."""
    tree = {source_of(Path.parse(path)): source.value() for path, source in sources.items()}
    for path, given in about.items():
        tree[Path.parse(f"@.about.{path}")] = {"kind": given} if isinstance(given, str) else given
    return read_plan(Config(ROOT, {ROOT: dict(house), **{ROOT / (name,): rule for name, rule in rules.items()}}, tree))


def problems(rules: Mapping[str, Any], **given: Any) -> list[str]:
    """What the check says."""
    return [str(problem) for problem in plan(rules, **given).problems]


class House(VirtualHouse):
    """With paths as text, and times of the day."""

    def __init__(
        self, rules: Mapping[str, Any], now: str = "00:00", about: Mapping[str, Any] = {}, **values: Any
    ) -> None:
        found = plan(rules, about=about)
        assert not found.problems, found.problems
        super().__init__(at(now), {Path.parse(f"home.{name.replace('__', '.')}"): v for name, v in values.items()})
        self.begin(found.bindings.values())

    def set(self, clock: str, path: str, value: Any, **more: Any) -> None:
        """It becomes this time, and somebody sets a value."""
        self.until(clock)
        self.tell(Path.parse(path), value, **more)

    def until(self, clock: str) -> None:
        """It becomes this time."""
        self.advance(at(clock))

    def log(self) -> list[str]:
        """What rules did since the last look."""
        lines = [
            f"{done.time.astimezone(BERLIN):%H:%M:%S} {done.path} {'!' if done.is_event else '='} {done.value}"
            for done in self.done
        ]
        self.done.clear()
        return lines
