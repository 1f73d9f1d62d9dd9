"""Decides which values of a dump, a listing or an import may be written again.

A command or a reading was true only at its time. Written again, it would move a device or hide its state. The
declarations that say which paths those are come from the node, and from the dump, which has them before the values.
Where neither has them, the mark in the author of a loaded value keeps outputs and rules from taking it for news.
"""

from __future__ import annotations

from enum import Enum, auto
from typing import TYPE_CHECKING, Final

from kvnode.cli.inputs.lines import Item
from kvnode.client.points import load_subtree
from kvnode.core.path import Path
from kvnode.data.counters import is_number
from kvnode.data.subtrees import ABOUT, SOURCES
from kvnode.model.outcomes import unmarked
from kvnode.model.points import Points

if TYPE_CHECKING:
    from kvnode.client import Client


class Sort(Enum):
    """What a saved value is, as far as that matters for loading it."""

    VALUE = auto()
    """It replaces the node's value."""
    STATE = auto()
    """It only fills a gap: a meter's total, a computed value, or a retained message."""
    RECORD = auto()
    """The same for an agent's own record."""
    COMMAND = auto()
    READING = auto()


_OF_COMMANDS: Final = frozenset({"commands", "holds", "messages"})
_OF_AGENTS: Final = frozenset(
    {"buses", "claims", "errors", "heat", "hosts", "jobs", "locks", "presence", "rules", "sources", "status", "tried"}
)
_OF_BROKERS: Final = frozenset({"bridges", "brokers", "wills"})


class SavedValues:
    """Sorts the items of one file, in their order."""

    def __init__(self) -> None:
        self._points: Final = Points()
        self._command_paths: Final[set[Path]] = set()
        self._agents: Final[set[str]] = set()

    async def ask(self, client: Client) -> None:
        """Read the node's declarations. Raises KvError."""
        await load_subtree(client, self._points, SOURCES)
        if self._points.sources:
            await load_subtree(client, self._points, ABOUT)
        for path in self._points.sources:
            self._note(path)

    def _note(self, point: Path) -> None:
        source = self._points.sources.get(point)
        if source is not None and source.set is not None:
            self._command_paths.add(source.set)
            self._agents.add(source.agent)

    def sort(self, item: Item) -> Sort:
        """Return what an item is, and learn from it if it describes a point. Pure."""
        path = item.path
        if path[:1] == ("@",):
            self._learn(item)
            return _sort_of_system(path)
        if path in self._points.sources:
            return Sort.STATE if self._is_total(item) else Sort.READING
        if path in self._command_paths:  # an output may follow a helper, which is worth keeping
            return Sort.COMMAND if "set" in path else Sort.STATE
        if path[:1] == ("mqtt",) and len(path) > 1:
            is_command = path[-1] == "set" or path[1] == "cmnd" or self._is_by_mqtt_agent(item)
            return Sort.COMMAND if is_command else Sort.STATE
        return Sort.STATE if self._points.is_rated(path) else Sort.VALUE

    def _learn(self, item: Item) -> None:
        point = Path(item.path[2:])
        is_new_source = item.path[:2] == SOURCES and point not in self._points.sources
        if is_new_source or item.path[:2] == ABOUT:
            self._points.take(item.path, item.value)
            self._note(point)

    def _is_total(self, item: Item) -> bool:
        """Return True for a number from which an agent may go on counting. A counter needs no kind."""
        point = self._points.point(item.path)
        return is_number(item.value) and (point.kind is None or point.kind.record == "counter")

    def _is_by_mqtt_agent(self, item: Item) -> bool:
        author = unmarked(item.saved_by or "")
        return author.startswith("mqtt/") and author in self._agents


def _sort_of_system(path: Path) -> Sort:
    if len(path) < 3:
        return Sort.VALUE
    if path[1] in _OF_COMMANDS:
        return Sort.COMMAND
    is_record = path[1] in _OF_AGENTS or (path[1] == "mqtt" and path[2] in _OF_BROKERS)
    return Sort.RECORD if is_record else Sort.VALUE
