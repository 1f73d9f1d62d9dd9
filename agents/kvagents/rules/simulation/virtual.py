"""Runs the engine in virtual time against simulated values, for replays and tests. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Any, Final

from kvagents.rules.engine.acts import Act
from kvagents.rules.engine.engine import Engine
from kvagents.rules.model.fact import MISSING, Fact
from kvagents.rules.model.state import State
from kvagents.rules.parsing.rule import Rule
from kvnode.client import ABSENT
from kvnode.core.path import Path

MAX_STEPS_AT_ONCE: Final = 1000
"""More steps than this at one instant mean a bug in the engine."""


@dataclass(frozen=True, slots=True)
class Done:
    """A value that a rule set, or an event that it sent."""

    time: datetime
    rule: str
    path: Path
    value: Any
    is_event: bool = False


class VirtualHouse:
    """A house whose devices obey every command immediately."""

    def __init__(self, now: datetime, values: Mapping[Path, Any] | None = None) -> None:
        self.now = now
        self.engine = _engine()
        self.done: Final[list[Done]] = []
        self._values: Final[dict[Path, Fact]] = {}
        self._rules: Final[dict[Path, Rule]] = {}
        for path, value in (values or {}).items():
            self.tell(path, value)

    def begin(self, rules: Iterable[Rule], states: Mapping[Path, State] | None = None) -> None:
        """Start the rules, with their stored `states` if given."""
        for rule in rules:
            self._rules[rule.path] = rule
            self.engine.add(rule, (states or {}).get(rule.path), self.now)
        self._step()

    def restart(self, off_until: datetime | None = None, changes: Mapping[Path, Fact] | None = None) -> None:
        """Simulate a restart, which only persistent state survives. `changes` happen while the agent is down."""
        states = {path: State.from_value(self.engine.state(path).value()) for path in self._rules}
        self.engine = _engine()
        self.now = off_until or self.now
        self._values.update(changes or {})
        for path, fact in self._values.items():
            self.engine.on_change(path, fact, self.now)
        self.begin(list(self._rules.values()), {path: state for path, state in states.items() if state is not None})

    def tell(
        self,
        path: Path,
        value: Any,
        *,
        author: str = "people",
        problem: str = "",
        is_event: bool = False,
        is_quiet: bool = False,
        written: datetime | None = None,
    ) -> None:
        """Set a value, and run the rules. It may have been `written` before now."""
        self._values[path] = fact = Fact(value, written or self.now, author, problem)
        self.engine.on_change(path, fact, self.now, is_event=is_event, is_quiet=is_quiet)
        self._step()

    def send(self, path: Path, value: Any) -> None:
        """Send an event, and run the rules."""
        self.engine.on_event(path, value, self.now)
        self._step()

    def value(self, path: Path) -> Any:
        """Return the value at `path`, or None."""
        return self._values[path].value if path in self._values else None

    def advance(self, until: datetime) -> None:
        """Advance the clock, and run all timers on the way."""
        while (due := self.engine.due(self.now)) is not None and due <= until:
            self.now = max(self.now, due)
            self._step()
        self.now = max(self.now, until)

    def _step(self) -> None:
        for _ in range(MAX_STEPS_AT_ONCE):
            for act in self.engine.step(self.now):
                self._carry_out(act)
            due = self.engine.due(self.now)
            if due is None or due > self.now:
                return
        raise RuntimeError(f"the rules do not come to rest at {self.now}")

    def _carry_out(self, act: Act) -> None:
        places = {write.command: write.path for write in act.rule.writes}
        for command, value in act.writes.items():
            path = places.get(command, command)
            if value is ABSENT:
                self._values.pop(path, None)
                self.engine.on_change(path, MISSING, self.now)
                continue
            self.done.append(Done(self.now, act.rule.name, path, value))
            for place, author in ((command, act.rule.author), (path, act.rule.author if path == command else "device")):
                self._values[place] = fact = Fact(value, self.now, author)
                self.engine.on_change(place, fact, self.now)
        for path, value in act.events:
            self.done.append(Done(self.now, act.rule.name, path, value, is_event=True))
            self.engine.on_event(path, value, self.now)


def _engine() -> Engine:
    """Return an engine that believes any date, because records can be old."""
    engine = Engine()
    engine.facts.first_date = datetime.min.replace(tzinfo=UTC)
    return engine
