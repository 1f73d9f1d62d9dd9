"""Anti-entropy between the instances of one agent.

Each instance pulls. It asks a peer for its deletions, then for the days in its journal since the last visit, with a
checksum for each, and fetches the days that differ. :mod:`.union` says how they are combined.
"""

from __future__ import annotations

import logging
from collections.abc import AsyncIterator, Awaitable, Callable, Container, Mapping, Sequence
from contextlib import ExitStack
from functools import partial
from itertools import takewhile
from typing import Any, Final, NamedTuple

import anyio
import msgspec

from kvagents.framework import Failed, Question, ask
from kvagents.framework.past import wire
from kvagents.framework.past.client import is_answering
from kvagents.framework.past.flows import Quarter
from kvagents.framework.past.track import DAY, SECOND, Track, between, merged, with_held
from kvagents.series import edits, metering
from kvagents.series.codec import decode, encode
from kvagents.series.corrections import Correction
from kvagents.series.file import File
from kvagents.series.meaning import About
from kvagents.series.recorder import Recorder
from kvagents.series.store import Store
from kvagents.series.tables import chained
from kvagents.series.union import digest, union
from kvnode.client import Client, KvError
from kvnode.core.path import Path
from kvnode.data.clock import until_next

log = logging.getLogger(__name__)

PAGE: Final = 50
"""The number of days compared in one step."""
PART: Final = 10_000
"""Maximum number of points per event."""
PACKED_BYTES: Final = 64_000
"""Small days share an event of up to this size, because a question costs more than such a day."""
TIMEOUT_S: Final = 30.0
LONGEST_PAUSE_S: Final = 3_600.0

Call = Callable[[str, Mapping[str, Any]], Awaitable[list[Any]]]


class _Period(NamedTuple):
    """A day of a series, or its first part."""

    path: Path
    start: int
    end: int


class Peers:
    """Both sides of the exchange, for one store."""

    def __init__(self, file: File) -> None:
        self._file: Final = file

    async def hello(self, question: Question) -> AsyncIterator[Any]:
        """Yield this store's id, its deletions and its corrections."""
        id, done = await self._file.use(lambda store: (store.meta("id"), edits.deletions(store)))
        corrections = await self._file.use(lambda store: store.corrections.read())
        paths = {one.path for one in done} | {one.path for one in corrections}
        visible = set(map(str, await question.permitted(list(map(Path.parse, paths)))))
        yield {
            "id": id,
            "deletions": [msgspec.to_builtins(one) for one in done if one.path in visible],
            "corrections": [msgspec.to_builtins(one) for one in corrections if one.path in visible],
        }

    async def journal(self, question: Question) -> AsyncIterator[Any]:
        """Yield the next page of the journal: first the cursor, then days with their checksums."""
        after, more, days = await self._file.use(partial(_changed, after=question["after"]))
        yield {"after": after, "more": more}
        visible = set(await question.permitted([path for path, _ in days]))
        days = [(path, day) for path, day in days if path in visible]
        for at in range(0, len(days), PAGE):
            yield await self._file.use(partial(_checksums, days=days[at : at + PAGE], until=question["until"]))

    async def day(self, question: Question) -> AsyncIterator[Any]:
        """Yield one day of one path: its metadata and frozen hours, then its points.

        If it is small, a last part brings as many of the days in ``more`` as fit.
        """
        first = _Period(question["path"], question["start"], question["end"])
        more = [_Period(*period) for period in question.get("more", ())[:PAGE]]
        visible = set(await question.permitted([period.path for period in (first, *more)]))
        if first.path not in visible:
            raise Failed("denied", f"you may not read {first.path}")
        head, (times, values) = await self._file.use(partial(_read, period=first))
        yield head
        for at in range(0, len(times), PART):
            yield encode(Track(times[at : at + PART], values[at : at + PART]))
        if more and len(times) < PART:
            allowed = list(takewhile(lambda period: period.path in visible, more))
            yield await self._file.use(partial(_small_days, periods=allowed))

    async def run(self, kv: Client, own: str, recorder: Recorder, pause_s: float) -> None:
        """Pull from the other instances: when one appears, after a sign of a cut, and once an hour."""
        agent = own.rpartition("/")[0]
        due: dict[str, float] = {}
        late, retry_s = recorder.late, pause_s
        while True:
            await anyio.sleep(until_next(pause_s))
            statuses, wall = recorder.recording.catalogue.statuses, self._file.wall()
            others = [name for name in statuses if name.rpartition("/")[0] == agent and name != own]
            names = [name for name in others if is_answering(statuses[name], wall)]
            now = anyio.current_time()
            latest = now + (retry_s if late != recorder.late else LONGEST_PAUSE_S)
            due, late = {name: min(due.get(name, now + pause_s), latest) for name in names}, recorder.late
            ready, fetched = [name for name in names if due[name] <= now], 0
            for name in ready:
                try:
                    fetched += await self.pull(partial(_call, kv, name), self._file.now() - round(pause_s * SECOND))
                    due[name] = now + LONGEST_PAUSE_S
                except (Failed, KvError) as error:
                    log.info("cannot catch up with %s: %s", name, error)
                    due[name] = now + retry_s
            if ready:  # a writer with a slow clock looks like a cut all the time
                retry_s = pause_s if fetched else min(retry_s * 2, LONGEST_PAUSE_S / 4)

    async def pull(self, call: Call, until: int) -> int:
        """Fetch what a peer recorded before `until`; returns how many days changed here."""
        use = self._file.use
        (hello,) = await call("hello", {})
        theirs = {one.id: one for one in msgspec.convert(hello["deletions"], list[edits.Deletion])}
        for id in theirs.keys() - {one.id for one in await use(edits.deletions)}:
            await use(partial(edits.delete, deletion=theirs[id]))
        corrections = msgspec.convert(hello.get("corrections", []), list[Correction])
        await use(lambda store: list(map(store.corrections.add, corrections)))
        cursor, changed = f"peer {hello['id']}", 0
        place = {"after": await use(lambda store: store.meta(cursor)), "more": True}
        while place["more"]:
            place, *pages = await call("journal", {"after": place["after"], "until": until})
            for page in pages:
                ours = await use(partial(_checksums, days=[row[:2] for row in page], until=until))
                differing = (row for row, own in zip(page, ours, strict=True) if row[2] != own[2])
                wanted = [_Period(path, start, min(start + DAY, until)) for path, start, _ in differing]
                while wanted:
                    parts = await call("day", {**wanted[0]._asdict(), "more": list(map(list, wanted[1:]))})
                    others = parts.pop() if isinstance(parts[-1], list) else []
                    days = list(zip(wanted, [parts, *others], strict=False))
                    changed += await use(partial(_merge, days=days, applied=theirs))
                    del wanted[: len(days)]
            await use(partial(Store.set_meta, name=cursor, value=place["after"]))
        return changed


async def _call(kv: Client, agent: str, call: str, arguments: Mapping[str, Any]) -> list[Any]:
    async with ask(kv, agent, call, arguments, timeout_s=TIMEOUT_S) as parts:
        return [part async for part in parts]


def _changed(store: Store, after: int) -> tuple[int, bool, list[tuple[Path, int]]]:
    query = "SELECT number, series, day FROM journal WHERE number > ? ORDER BY number LIMIT ?"
    rows = store.db.execute(query, (after, PAGE)).fetchall()
    days = {(id, day) for _, id, day in rows}
    if len(rows) < PAGE:  # the last page also has the days that are still being written
        for id, series in store.by_id.items():
            days |= {(id, time // DAY) for time in (*store.logged(id).times, series.last) if time}
    found = [(store.by_id[id].path, day * DAY) for id, day in sorted(days)]
    return rows[-1][0] if rows else after, len(rows) == PAGE, found


def _checksums(store: Store, days: Sequence[tuple[Path, int]], until: int) -> list[list[Any]]:
    found = []
    for path, start in days:
        end, series = min(start + DAY, until), store.series.get(path)
        hours = 0 if series is None else len(store.hourly.frozen(series.id, start, end))
        found.append([path, start, digest(between(store.read(path, start, end), start, end)) + hours])
    return found


def _read(store: Store, period: _Period) -> tuple[dict[str, Any], Track]:
    path, start, end = period
    series = store.series[path]
    hours = store.hourly.frozen(series.id, start, end)
    head = {"about": msgspec.json.encode(series.about), "hours": wire.from_spans(hours), "floor": series.floor}
    head["quarters"] = msgspec.msgpack.encode(metering.quarters_in(store, series, hours))
    return head, with_held(store.read(path, start, end), start, end)


def _small_days(store: Store, periods: Sequence[_Period]) -> list[list[Any]]:
    """Return the parts of as many of the first days as fit into one event."""
    days = []
    size = 0
    for period in periods:
        head, track = _read(store, period)
        if len(track.times) > PART:
            break
        parts = [head, encode(track)] if track.times else [head]
        size += len(msgspec.msgpack.encode(parts))
        if size > PACKED_BYTES:
            break
        days.append(parts)
    return days


def _merge(store: Store, days: Sequence[tuple[_Period, Sequence[Any]]], applied: Container[str]) -> int:
    """Merge days from a peer in one transaction, and count those that change.

    `applied` holds the deletions that the peer has already applied.
    """
    abouts = {period.path: msgspec.json.decode(parts[0]["about"], type=About) for period, parts in days}
    store.name([(path, about) for path, about in abouts.items() if path not in store.series])
    unapplied = [deletion for deletion in edits.deletions(store) if deletion.id not in applied]
    changed = 0
    with ExitStack() as writing:
        for period, (head, *blocks) in days:
            series = store.series[period.path]
            unit = abouts[period.path].unit
            if unit and series.about.unit not in (None, unit):
                continue  # one of the two has yet to convert, which puts the day into its journal again
            theirs = chained(map(decode, blocks))
            hours = wire.to_spans(head["hours"])
            for deletion in unapplied:
                if deletion.path == str(period.path):
                    theirs = deletion.applied(theirs)
                    hours = [hour for hour in hours if not deletion.hits_hour(hour)]
            start = max(period.start, series.floor)
            end = period.end
            ours = store.read(period.path, start, end)
            # What is left of expired points says nothing about gaps.
            both = between(union(ours, theirs) if end > head["floor"] else merged([theirs, ours]), start, end)
            differs = digest(both) != digest(between(ours, start, end))
            if not differs and not hours:
                continue
            if not store.db.in_transaction:
                store.compress()
                writing.enter_context(store.transaction())
            added = edits.add_hours(store, series, hours, _quarters(head))
            if differs:
                store.rewrite(series, start, end, both)
                edits.refresh(store, series)
            changed += differs or added > 0
    return changed


def _quarters(head: Mapping[str, Any]) -> metering.ByHour:
    return msgspec.msgpack.decode(head["quarters"], type=dict[int, list[Quarter]]) if "quarters" in head else {}
