"""Reads all rules of a cluster and their state, for ``kv rules``."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from datetime import datetime
from typing import Any

from kvagents.framework import Failed, shown
from kvagents.framework.cli.named_entries import maps_below, nearest, open_errors
from kvagents.rules.model.state import STATES, State
from kvagents.rules.parsing.language import CAUSES, is_rule
from kvagents.rules.parsing.rule import RULES
from kvnode.client import Client
from kvnode.core.path import Path
from kvnode.data.text.times import aware_time
from kvnode.data.text.value_text import to_data
from kvnode.data.text.yamlout import to_flow
from kvnode.model.sources import STATUS, state_of


@dataclass(frozen=True, slots=True)
class RuleView:
    """A rule's entry, persistent state and open error."""

    path: Path
    entry: Mapping[str, Any]
    state: State | None = None
    problem: str | None = None
    status: Any = None
    """The status entry of its agent."""
    is_enabled: bool = True

    @property
    def name(self) -> str:
        """The agent's name and the rule's: ``house.hall``."""
        return ".".join(map(str, self.path[2:]))

    @property
    def agent(self) -> str:
        """The agent that runs the rule, such as ``rules/house``."""
        return f"rules/{self.path[2]}"

    @property
    def rule(self) -> str:
        """Its name within the agent."""
        return ".".join(map(str, self.path[3:]))

    @property
    def cause(self) -> str:
        """The rule's cause, as written in its entry."""
        return ", ".join(f"{key} {_text(self.entry[key])}" for key in CAUSES if key in self.entry)

    @property
    def paused(self) -> datetime | None:
        """The end of the rule's pause, if it has one."""
        return aware_time(self.entry.get("paused"))

    def condition(self, now: datetime) -> str:
        """Return the text for the STATE column."""
        if not self.is_enabled:
            return "disabled"
        if self.paused is not None and self.paused > now:
            return "paused"
        if self.status is not None and state_of(self.status, now) != "running":
            return "not running"
        if self.problem is not None:
            return "error"
        if self.state is None:
            return "new"
        if "when" in self.entry or "at" in self.entry or "compute" in self.entry:
            return "ready"
        return "on" if self.state.active else "off"

    def value(self, now: datetime) -> dict[str, Any]:
        """Return the row for JSON output."""
        last = self.state.runs[0] if self.state is not None and self.state.runs else None
        return {
            "rule": self.name,
            "state": self.condition(now),
            "cause": self.cause,
            "since": None if self.state is None else self.state.since,
            "last_run": None if last is None else last.time,
            "problem": self.problem,
        }


async def read_rules(kv: Client) -> list[RuleView]:
    """Read all rules, sorted by name. Raises KvError."""
    entries = await maps_below(kv, RULES)
    states = await maps_below(kv, STATES)
    errors = await open_errors(kv, "rules")
    statuses = await maps_below(kv, STATUS / ("rules",))
    enabled = {name: entry["enabled"] for name, entry in entries.items() if "enabled" in entry}
    found = [
        RuleView(
            path=RULES / name,
            entry=entry,
            state=State.from_value(states.get(name)),
            problem=nearest(errors, name) or _at_attribute(errors, name, entry),
            status=statuses.get(Path(name[:1])),
            is_enabled=nearest(enabled, name) is not False,
        )
        for name, entry in entries.items()
        if len(name) > 1 and is_rule(entry)
    ]
    return sorted(found, key=lambda one: one.path.key)


def _at_attribute(errors: Mapping[Path, str], name: Path, entry: Mapping[str, Any]) -> str | None:
    """Return the first error at an attribute of a rule, with which the rest of it runs."""
    return next((errors[name / (key,)] for key in entry if name / (key,) in errors), None)


def find(rules: list[RuleView], name: str) -> RuleView:
    """Look up a rule by name, with or without the agent's name in front. Raises :class:`Failed`."""
    wanted = name.removeprefix("agent.rules.")
    found = [one for one in rules if one.name == wanted] or [one for one in rules if one.rule == wanted]
    if not found:
        known = ", ".join(one.name for one in rules[:20]) or "none yet"
        raise Failed("not_found", f"there is no rule {shown(name)}; there are: {known}")
    if len(found) > 1:
        raise Failed("ambiguous", f"several rules are called {wanted}: {', '.join(one.name for one in found)}")
    return found[0]


def _text(value: Any) -> str:
    if isinstance(value, list):
        return ", ".join(map(_text, value))
    return to_flow(to_data(value)) if isinstance(value, dict | bool) else str(value)
