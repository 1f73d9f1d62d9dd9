"""Finds the points that a change of an agent's status concerns, so that only those are judged again. Pure.

A status has a row for each entry that is down or remembered. If one row of a thousand changes, the points that are
configured at and below that entry are concerned. If the agent stops or starts, all of its points are.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from datetime import datetime
from typing import Any, Final

from kvnode.core.path import Path
from kvnode.data.errors import ERRORS
from kvnode.data.subtrees import SOURCES

from .points import Points
from .quality import AgentStatus
from .sources import STATUS, state_of


class PointsByEntry:
    """Points, by the configuration entries that they depend on: their own, and all above it."""

    def __init__(self) -> None:
        self._below: Final[dict[tuple[object, ...], dict[Path, None]]] = {}

    def add(self, point: Path, entry: Path) -> None:
        """Add a point that is configured at `entry`."""
        for size in range(len(entry) + 1):
            self._below.setdefault(entry[:size], {})[point] = None

    def remove(self, point: Path, entry: Path) -> None:
        """Undo :meth:`add`."""
        for size in range(len(entry) + 1):
            points = self._below[entry[:size]]
            del points[point]
            if not points:
                del self._below[entry[:size]]

    def below(self, entry: tuple[object, ...]) -> Collection[Path]:
        """Return a live view of the points that are configured at or below an entry."""
        return self._below.get(entry, ())


class Dependents:
    """Passes entries to `points`, and says which values each of them concerns."""

    def __init__(self, points: Points) -> None:
        self._points: Final = points
        self._by_agent: Final[dict[str, PointsByEntry]] = {}

    def take(self, path: Path, value: Any, now: datetime) -> Collection[Path]:
        """Index an entry, and return the paths whose description or verdict may have changed with it.

        For all others, the time from :meth:`Points.next_change` still holds. Types and outcomes concern no path.
        """
        if path.is_below(SOURCES):
            return self._take_source(path, value)
        agent = reporting_agent(path)
        if agent is None:
            described = self._points.take(path, value)
            return () if described is None else (described,)
        before = self._points.status(agent)
        self._points.take(path, value)
        after = self._points.status(agent)
        if after is before or agent not in self._by_agent:
            return ()
        if before is None or after is None or not _is_same_run(before, after, now):
            return self.of_agent(agent)
        entries = _changed_rows(before.down or {}, after.down or {})
        entries += _changed_rows(before.remembered, after.remembered)
        return [point for entry in entries for point in self._by_agent[agent].below(entry)]

    def of_agent(self, agent: str) -> list[Path]:
        """Return the values that an agent provides or computes."""
        return list(self._by_agent[agent].below(())) if agent in self._by_agent else []

    def _take_source(self, path: Path, value: Any) -> Collection[Path]:
        point = Path(path[len(SOURCES) :])
        if (old := self._points.origin(point)) is not None:
            self._by_agent[old.agent].remove(point, old.config)
        self._points.take(path, value)
        if (new := self._points.origin(point)) is not None:
            self._by_agent.setdefault(new.agent, PointsByEntry()).add(point, new.config)
        return (point,)


def reporting_agent(path: Path) -> str | None:
    """Return the agent whose status or error record is at `path`, or None for any other entry."""
    if path.is_below(STATUS):
        return "/".join(map(str, path[len(STATUS) :]))
    if path.is_below(ERRORS):
        return "/".join(map(str, path[len(ERRORS) :][:2]))
    return None


def _is_same_run(before: AgentStatus, after: AgentStatus, now: datetime) -> bool:
    """Return True if an agent has run without a break, so that only the rows of its status can change a verdict."""
    if before.down is None or after.down is None:
        return False
    if not state_of(before.entry, now) == state_of(after.entry, now) == "running":
        return False
    if any(before.entry.get(key) != after.entry.get(key) for key in ("since", "every")):
        return False
    match before.entry.get("seen"), after.entry.get("seen"):
        case datetime() as earlier, datetime() as later:
            return earlier <= later  # otherwise the agent counts as lost sooner than readers expect
        case _:
            return False


def _changed_rows(before: Mapping[Path, object], after: Mapping[Path, object]) -> list[Path]:
    removed = [entry for entry in before if entry not in after]
    return removed + [entry for entry, row in after.items() if before.get(entry) != row]
