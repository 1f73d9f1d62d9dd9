"""Waits for the outcomes of commands, and takes back those that must not act after their sender has given up."""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass
from typing import Final

import anyio

from kvnode.core.path import Path, Pattern
from kvnode.core.ticks import Dot
from kvnode.data.clock import SYSTEM
from kvnode.model.device_model.entrances import OPENING_S, is_awaited, is_opener, opens
from kvnode.model.groups import result_of_all
from kvnode.model.outcomes import ON_ITS_WAY, Outcome, Result, record_of, unmarked
from kvnode.model.points import Points
from kvnode.model.sources import STATUS, Source

from .entries import Entries
from .errors import KvError
from .items import Change, Del, Put, Uptodate
from .points import load_device_of, visible
from .time_limits import SHORTEST_S, overtime, time_left

GRACE_S: Final = 2.0
"""The wait for an agent to contradict a likely outcome: a lost device may be back, and a lease's renewal may fail."""
LOCK_GRACE_S: Final = 4.0
"""The same for a lock, whose agent takes three seconds to report that it is on its way."""
ANSWER_S: Final = 0.5
"""The time in which an agent's answer arrives, after the last moment at which it may open an entrance."""


@dataclass(frozen=True, slots=True)
class _Sent:
    dot: Dot
    author: str = ""
    lease: None = None


async def command_group(
    client: Entries, points: Points, writes: Mapping[Path, Put], wait_s: float, author: str | None = None
) -> Result:
    """Send all of :func:`group_writes` or none, and wait for their outcomes."""
    written = await client.batch(writes.values(), author=author)
    dots = {member: version.dot for member, version in zip(writes, written, strict=True)}
    return result_of_all(await outcomes(client, points, dots, wait_s))


async def outcomes(
    client: Entries, points: Points, dots: Mapping[Path, Dot], wait_s: float, *, outlasts_openings: bool = True
) -> dict[Path, Result]:
    """Wait up to `wait_s` for the results of commands, given by the path of their point. Updates `points`.

    A command that may open an entrance is awaited for as long as it can be sent, unless `wait_s` is 0.
    """
    waiting = _Waiting(points, dots)
    openings_end = anyio.current_time() + OPENING_S + ANSWER_S
    one_look_s = min(wait_s, SHORTEST_S)  # if the write has used up the time, the result may be there already
    with anyio.move_on_after(max(time_left(wait_s), one_look_s)) as limit:
        if wait_s > 0 and waiting.open():
            async with client.follow(waiting.patterns(), events=False) as stream:
                grace_ends, deadline = anyio.current_time() + waiting.grace_s(), limit.deadline
                while open_ := waiting.open():
                    are_likely = not any(_is_open(waiting.result(path)) for path in open_)
                    limit.deadline = min(deadline, grace_ends) if are_likely else deadline
                    for item in await stream.take():
                        waiting.take(item)
    is_patient = outlasts_openings and wait_s > 0
    for path in waiting.unanswered():
        if is_patient or waiting.result(path).outcome is Outcome.FAILED:
            with suppress(KvError), overtime(SHORTEST_S):
                if await _may_let_in(client, points.sources[path], path, waiting.command(path)):
                    waiting.openings.add(path)
    if is_patient and waiting.openings:
        await _outlast(client, waiting, openings_end)
    for path, src in waiting.given_up().items():
        with suppress(KvError):  # a newer command has replaced it
            await client.batch([Del(src, frozenset([dots[path]]))])
    return {path: waiting.final_result(path) for path in dots}


async def _may_let_in(client: Entries, source: Source, path: Path, seen: Change | None) -> bool:
    """Return True if the command for a point is one that its agent sends within ten seconds or never."""
    assert source.set is not None
    command = seen or await visible(client, source.set)
    if command is None or not is_awaited(command.author) or not opens(source.kind, command.value):
        return False
    is_evident = source.kind == "lock" or source.relay is not None
    return is_evident or is_opener(await load_device_of(client, path, source), path)


async def _outlast(client: Entries, waiting: _Waiting, deadline: float) -> None:
    """Wait until each opening has an answer, or can no longer be sent."""
    with anyio.CancelScope(deadline=deadline):
        with suppress(KvError), overtime(OPENING_S):
            async with client.follow(waiting.patterns(), events=False) as stream:
                while not waiting.openings.isdisjoint(waiting.unanswered()):
                    for item in await stream.take():
                        waiting.take(item)
                return
        await anyio.sleep_forever()  # the node has gone, but it may have passed the command on


def _is_open(result: Result) -> bool:
    return result.outcome is Outcome.PENDING or result == ON_ITS_WAY


class _Waiting:
    """The commands whose outcomes are awaited."""

    def __init__(self, points: Points, dots: Mapping[Path, Dot]) -> None:
        self._points: Final = points
        self._dots: Final = dots
        self._sources: Final = {
            path: source for path in dots if (source := points.sources.get(path)) is not None and source.set is not None
        }
        self._newest: Final[dict[Path | None, Change]] = {}
        self._answered: Final[dict[Path, Result]] = {}
        self._is_live = False
        self.openings: Final[set[Path]] = set()
        """The points whose commands may open an entrance, and have had no answer within the usual wait."""

    def patterns(self) -> list[Path | Pattern]:
        """The entries to follow: statuses, records, and the commands themselves."""
        paths = [record_of(source) for source in self._sources.values()]
        paths += [source.set for source in self._sources.values()]
        paths += [entry for path in self._sources for entry, _ in self._points.needs(path) if entry.is_below(STATUS)]
        return [path for path in dict.fromkeys(paths) if path is not None]

    def take(self, item: object) -> None:
        """Note an item of the stream."""
        self._is_live |= isinstance(item, Uptodate)
        if isinstance(item, Change):
            self._newest[item.path] = item
            self._points.take(item.path, item.value)
        for path in self._sources.keys() - self._answered.keys():
            last, newest = self._points.last(path), self._newest.get(self._sources[path].set)
            if last is not None and last.dot == str(self._dots[path]):
                if last.result != ON_ITS_WAY:
                    self._answered[path] = last.result
            elif last is not None and newest is not None and self._is_live and last.dot == str(newest.dot):
                replaced = Result(Outcome.OVERRULED, f"a command by {unmarked(newest.author)} has replaced it")
                self._answered[path] = last.result if last.result.outcome is Outcome.OVERRULED else replaced

    def open(self) -> list[Path]:
        """The points from which an answer may still come."""
        return [
            path
            for path, source in self._sources.items()
            if path not in self._answered and source.accepts is not None and self._is_visible(source)
        ]

    def unanswered(self) -> list[Path]:
        """The points whose agents have not even given an interim answer."""
        return [path for path in self.open() if self.result(path) != ON_ITS_WAY]

    def command(self, path: Path) -> Change | None:
        """The newest command for a point that the stream has shown."""
        return self._newest.get(self._sources[path].set)

    def grace_s(self) -> float:
        """The time that agents get to contradict a likely outcome."""
        return LOCK_GRACE_S if any(source.kind == "lock" for source in self._sources.values()) else GRACE_S

    def given_up(self) -> dict[Path, Path]:
        """The command paths of unanswered openings, and of actions and locks that fail. No agent must find them."""
        unanswered = set(self.unanswered())
        return {
            path: source.set
            for path, source in self._sources.items()
            if source.set is not None and path not in self._answered
            if (path in self.openings and path in unanswered) or self._fails_for_good(path, source)
        }

    def _fails_for_good(self, path: Path, source: Source) -> bool:
        return source.is_sent_once and self.result(path).outcome is Outcome.FAILED

    def _is_visible(self, source: Source) -> bool:
        return source.agent in self._points.statuses

    def final_result(self, path: Path) -> Result:
        """The result after the wait. A command that is neither answered nor withdrawn may still be carried out."""
        result = self.result(path)
        last = self._points.last(path)
        is_of_earlier_lease = path not in self._answered and last is not None and last.dot != str(self._dots[path])
        if result.outcome is Outcome.DONE and is_of_earlier_lease:  # this one may not have reached the agent
            return Result(Outcome.SENT, "the renewal of a lease is not confirmed")
        if result.outcome is Outcome.PENDING and path in self.given_up():
            agent = self._sources[path].agent
            return Result(Outcome.FAILED, f"the agent {agent} has not answered in time; nothing will be sent any more")
        if result.outcome is not Outcome.FAILED or path in self._answered or path in self.given_up():
            return result
        agent = self._sources[path].agent
        if self._points.statuses[agent].absence(agent, SYSTEM.now()) is not None:
            return Result(Outcome.PENDING, result.message)
        return Result(Outcome.FAILED, result.message, result.took, is_retried=True)

    def result(self, path: Path) -> Result:
        """The result so far. A value that no agent provides is done once it is written."""
        source = self._sources.get(path)
        if source is None:
            return Result(Outcome.DONE)
        if not self._is_visible(source):
            return Result(Outcome.SENT, f"the reports of the agent {source.agent} cannot be read here")
        newest = self._newest.get(source.set)
        command = newest if newest is not None and newest.dot == self._dots[path] else _Sent(self._dots[path])
        found = self._answered.get(path) or self._points.result(path, command, SYSTEM.now())
        assert found is not None
        return found
