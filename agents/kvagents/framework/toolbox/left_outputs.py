"""The errors that name the outputs which a rule or a calendar entry has left as they were.

Such an error must outlive its agent, since deleting the last rule also removes the agent. So it is not in the agent's
book of errors. The record at ``@.errors.KIND.NAME.left.OUTPUT`` holds all that is needed to close it, and any program
may do that: the agent while it runs, and in a house also each host's watcher.
"""

from __future__ import annotations

import logging
from collections.abc import Callable
from contextlib import suppress
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Final, Self

import anyio

from kvagents.framework.planning.deadband import is_number
from kvagents.framework.toolbox.partings import stays_text
from kvnode.client import CasFailed, Change, Client, Del, KvError, Put, Reading
from kvnode.client.points import visible
from kvnode.core.path import Path, Pattern
from kvnode.data.clock import SYSTEM
from kvnode.data.errors import ERRORS, LEFT, ErrorRecord, Severity, acknowledgement_of
from kvnode.data.subtrees import SOURCES
from kvnode.model.holds import ENDED, RENEWS, Mark
from kvnode.model.sources import Source

if TYPE_CHECKING:
    from kvnode.client.points import PointState

log = logging.getLogger(__name__)

OF_ALL_AGENTS: Final = Pattern(f"{ERRORS}.+.+.{LEFT}.#")
RETRY_S: Final = 5.0


@dataclass(frozen=True, slots=True)
class LeftOutput:
    """An output that `entry` has left at `value`. It showed `reading` then, and no write was later than `stamp`."""

    output: Path
    entry: Path
    value: Any
    command: Path
    reading: Any
    stamp: int

    @classmethod
    def from_record(cls, record: Any) -> Self | None:
        """Read an error record. Return None for any other sort."""
        match record:
            case {"path": Path() as output, "left": {"entry": Path(), "command": Path(), "stamp": int()} as left}:
                return cls(
                    output, left["entry"], left.get("value"), left["command"], left.get("reading"), left["stamp"]
                )
        return None

    def record(self) -> dict[str, Any]:
        """Return its error record."""
        kind, agent, *name = map(str, self.entry[1:])
        owner = f"the rule {agent}.{'.'.join(name)}" if kind == "rules" else str(self.entry)
        message = f"{stays_text(str(self.output), self.value)}, as {owner} has left it"
        now = SYSTEM.now()
        error = ErrorRecord(f"{kind}/{agent}", self.output, LEFT, message, Severity.ERROR, 1, now, now, now)
        left = {name: getattr(self, name) for name in ("entry", "value", "command", "reading", "stamp")}
        return error.value() | {LEFT: left}

    @property
    def paths(self) -> set[Path]:
        """The paths at which a change may end the error."""
        return {self.output, self.command, SOURCES / self.output}

    def is_ended_by(self, change: Change) -> bool:
        """Return True for a new command, another reading, and the removal of the output."""
        if change.stamp <= self.stamp and not change.deleted:
            return False
        if change.path == self.command:
            return {ENDED, RENEWS}.isdisjoint(Mark.of(change.author).after)
        if change.path == self.output:
            return not change.deleted and not self._is_on_its_way(change.value)
        return self.command != self.output and Source.from_value(change.value) is None

    def _is_on_its_way(self, reading: Any) -> bool:
        """Return True for the readings from then up to the value, since a door may have been moving."""
        ends = (self.reading, self.value)
        if all(map(is_number, (reading, *ends))):
            return bool(min(ends) <= reading <= max(ends))
        return reading in ends


def errors_of(agent: Path) -> Path:
    """Return the path below which the agent at ``agent.KIND.NAME`` has these errors."""
    return ERRORS / agent[1:3] / (LEFT,)


async def report_left(kv: Client, entry: Path, state: PointState, value: Any) -> None:
    """Open the error for an output that the entry at a path has left at `value`, unless it is open. Raises KvError."""
    point = state.point
    stamp = max((write.stamp for write in (state.reading, state.command) if write is not None), default=0)
    reading = None if state.reading is None else state.reading.value
    left = LeftOutput(point.path, entry, value, point.command or point.path, reading, stamp)
    place = errors_of(entry) / point.path
    stored = await visible(kv, place)
    known = None if stored is None else LeftOutput.from_record(stored.value)
    if known is None or (known.entry, known.value) != (entry, value):
        await kv.batch([Put(place, left.record())])


async def close_left(kv: Client, agent: Path, has_owner: Callable[[LeftOutput], bool]) -> None:
    """Close the errors of an agent whose outputs have an owner again. Raises KvError."""
    async with kv.tree(errors_of(agent)) as rows:
        records = [row async for row in rows]
    for record in records:
        left = LeftOutput.from_record(record.value)
        if left is not None and has_owner(left):
            await _close(kv, record)


async def watch_left(kv: Client, errors: Pattern) -> None:
    """Close each of these errors when its output is commanded, changes or is removed. Runs until cancelled."""
    while True:
        try:
            await _watch(kv, errors)
        except KvError as error:
            log.debug("cannot follow the outputs that are left: %s", error)
        await anyio.sleep(RETRY_S)


async def _watch(kv: Client, errors: Pattern) -> None:
    newest: dict[Path, Change] = {}
    followed: set[Path] = set()
    async with kv.follow([errors], events=False) as stream:
        while True:
            newest |= {item.path: item for item in await stream.take() if isinstance(item, Change)}
            records = {path: LeftOutput.from_record(newest[path].value) for path in filter(errors.matches, newest)}
            open_records = {path: left for path, left in records.items() if left is not None}
            for path, left in open_records.items():
                if any(left.is_ended_by(newest[watched]) for watched in left.paths & newest.keys()):
                    await _close(kv, newest[path])
            needed = {path for left in open_records.values() for path in left.paths}
            stream.remove(*(followed - needed))
            if needed - followed:
                stream.add(*(needed - followed))
            followed = needed
            newest = {path: change for path, change in newest.items() if path in needed or path in open_records}


async def _close(kv: Client, record: Reading) -> None:
    with suppress(CasFailed):  # it has been closed or replaced meanwhile
        await kv.batch([Del(record.path, record.dots), Del(acknowledgement_of(record.path))])
