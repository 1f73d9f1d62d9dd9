"""``kv series import`` and ``kv series delete``. Both go to every running instance; the others catch up later."""

from __future__ import annotations

import secrets
import shutil
import sys
from array import array
from collections import Counter
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from contextlib import ExitStack, nullcontext
from dataclasses import dataclass, field
from datetime import datetime
from functools import cache
from itertools import islice
from operator import lt
from pathlib import Path as FilePath
from tempfile import NamedTemporaryFile
from typing import Any, Final

import asyncclick as click

from kvagents.framework import shown as quoted
from kvagents.framework.cli.console import (
    Console,
    halfway,
    portion,
    usage_errors,
    warn,
)
from kvagents.framework.past import Span, wire
from kvagents.framework.past.track import AMOUNT, DAY, micros
from kvagents.series.catalogue import LONGEST_TEXT, recordable
from kvagents.series.commands.common import call, inventories, local, patterns_of, shown
from kvagents.series.formats import EPOCH, Hints, Row, iso
from kvagents.series.formats.detect import read_file
from kvagents.series.tables import NEVER
from kvagents.series.union import MS
from kvnode.client import Change, Client
from kvnode.core.path import ROOT, Path, PathError, Pattern
from kvnode.data.text.plural import counted
from kvnode.data.text.printable import printable
from kvnode.model.units import conversion

HISTORY: Final = "@.history"
BUFFERED: Final = 200_000
"""The number of rows that are grouped by path before sending."""
PART: Final = 3_000
"""Rows per call. They fit in one event even with the longest texts."""
MOST_LISTED: Final = 100


@dataclass(slots=True)
class _Found:
    """A summary of a file's rows for one path."""

    first: int
    last: int
    unit: str | None = None
    rows: int = 0
    record: str | None = None
    times: array[int] = field(default_factory=lambda: array("q"))
    values: array[int] = field(default_factory=lambda: array("q"))
    """A hash of each value."""


@dataclass(slots=True)
class _Skipped:
    """The things that an import leaves out."""

    count: int = 0
    reasons: list[str] = field(default_factory=list)

    def add(self, reason: str) -> None:
        self.count += 1
        if self.count <= MOST_LISTED:
            self.reasons.append(reason)

    def show(self) -> None:
        for reason in self.reasons:
            click.echo(f"skipped {printable(reason, replacement='')}", err=True)
        if self.count > MOST_LISTED:
            click.echo(f"skipped {self.count - MOST_LISTED} more", err=True)


def _mapping(only: Sequence[str], renames: Sequence[str], to: Path | None) -> Callable[[str], str | None]:
    """Return a function that maps a name in the file to its path, or to None if it is skipped."""
    patterns = patterns_of(only)
    if not all("=" in pair for pair in renames):
        raise click.UsageError("--map takes NAME=PATH, such as sensor.attic=home.attic.temp")
    renamed = dict(pair.rsplit("=", 1) for pair in renames)

    @cache
    def target(name: str) -> str | None:
        if name in renamed:
            return str(Path.parse(renamed[name]))
        if not name and not to:
            raise ValueError("a value has no path; name one with --to")
        path = _path_of(name)
        is_wanted = not (patterns or renamed) or any(pattern.matches(path) for pattern in patterns)
        return str((to or ROOT) / path) if is_wanted else None

    return target


def _path_of(name: str) -> Path:
    try:
        return Path.parse(name) if name else ROOT
    except PathError:
        return Path((name,))


def _warn_of_unmatched(only: Sequence[str], renames: Sequence[str], names: Collection[str]) -> None:
    """Warn of each --only and --map that selects none of the `names` that were read."""
    paths = list(map(_path_of, names))
    for text in only:
        if not any(map(Pattern(text).matches, paths)):
            warn(f"--only {text} matches no values")
    for pair in renames:
        if pair.rpartition("=")[0] not in names:
            warn(f"--map {pair} matches no values")


async def import_(console: Console, *, file: str, since: datetime, until: datetime | None, **given: Any) -> None:
    """Check the whole file, then send it."""
    target = _mapping(given["only"], given["map"], given["to"])
    start, end = micros(since), micros(until) if until else None
    latest = micros(datetime.now().astimezone()) + DAY
    with ExitStack() as stack:
        history = await _history(console, given["only"], since) if file == HISTORY else None
        source = _rereadable(file, stack)

        names: set[str] = set()

        def rows(skip: Callable[[str], None]) -> Iterator[Row]:
            hints = Hints(
                given["time_format"], given["decimal"], given["zone"], given["label"], skip, given["time_column"]
            )
            for row in read_file(source, hints, lambda name: bool(target(name))) if history is None else history:
                names.add(row.name)
                if (path := target(row.name)) and start <= row.time and (end is None or row.time < end):
                    if problem := _problem(row, latest):
                        skip(f"{path} at {iso(min(row.time, NEVER))}: {problem}")
                    else:
                        yield Row(path, row.time, row.value, row.unit, given["record"] or row.record)

        skipped = _Skipped()
        with usage_errors(str(file)):
            found = _survey(console, rows(skipped.add))
            if not found:
                raise ValueError(next(reversed(skipped.reasons), "found nothing to import"))
            ties = _ties(found, are_allowed=given["keep_ties"])
        skipped.show()
        _warn_of_unmatched(given["only"], given["map"], names)
        if given["dry_run"]:
            console.show(
                ("PATH", "UNIT", "ROWS", "FIRST", "LAST"), [_surveyed(*item) for item in sorted(found.items())]
            )
            return
        async with console.session() as session:
            agents = await _importers(session.client, found, given["agent"])
            total = sum(one.rows for one in found.values())
            new = await _send(console, session.client, agents, _untied(rows(lambda _: None), ties), total)
    hours = f" and {counted(new['hours'], 'hour')} of statistics" if new["hours"] else ""
    known = f"; {new['known']} were already there" if new["known"] else ""
    left = f"; skipped {skipped.count}" if skipped.count else ""
    text = f"imported {counted(new['points'], 'point')}{hours} into {counted(len(found), 'path')}{known}{left}"
    console.answer({**new, "paths": len(found), "skipped": skipped.count}, text)


def _problem(row: Row, latest: int) -> str | None:
    if row.time > latest:
        return "it is in the future"
    if row.value is not None and not isinstance(row.value, Span) and recordable(row.value) is None:
        return f"{quoted(row.value)} is not a number, boolean or text of up to {LONGEST_TEXT} characters"
    return None


def _ties(found: dict[str, _Found], *, are_allowed: bool) -> set[tuple[str, int]]:
    """Find the paths and times that have several different values."""
    ties = set()
    for path, one in found.items():
        if all(map(lt, one.times, islice(one.times, 1, None))):
            continue
        values: dict[int, int] = {}
        for time, value in zip(one.times, one.values, strict=True):
            if values.setdefault(time, value) != value:
                if not are_allowed:
                    advice = "tell the rows apart with --label COLUMN or --zone, or use --keep-ties"
                    raise ValueError(f"{path} has different values for the same time, {local(time)}; {advice}")
                ties.add((path, time))
    return ties


def _untied(rows: Iterable[Row], ties: set[tuple[str, int]]) -> Iterator[Row]:
    """Put the rows that share a time a microsecond apart."""
    counts = dict.fromkeys(ties, 0)
    for row in rows:
        count = counts.get(row[:2])
        if count is not None:
            counts[row[:2]] += 1
        yield row._replace(time=row.time + count) if count else row


def _rereadable(file: str, stack: ExitStack) -> FilePath:
    """Return a file that can be read twice. A pipe is copied to a temporary file."""
    if file != "-" and not FilePath(file).is_fifo():
        return FilePath(file)
    copy = stack.enter_context(NamedTemporaryFile())  # noqa: SIM115  # the stack closes it
    shutil.copyfileobj(sys.stdin.buffer if file == "-" else stack.enter_context(FilePath(file).open("rb")), copy)  # noqa: SIM115  # the same
    copy.flush()
    return FilePath(copy.name)


async def _history(console: Console, patterns: Sequence[str], since: datetime) -> list[Row]:
    rows: list[Row] = []
    previous: dict[Path, int] = {}
    async with console.session() as session, session.client.changes(patterns or ["#"], max(since, EPOCH)) as items:
        async for item in items:
            if not isinstance(item, Change) or item.path[:1] == ("@",):
                continue
            time, value, last = micros(item.time), recordable(item.value), previous.get(item.path, 0)
            if value is not None or last:
                previous[item.path] = last + 1 if last // MS == time // MS else time
                rows.append(Row(str(item.path), previous[item.path], value))
    return rows


def _survey(console: Console, rows: Iterable[Row]) -> dict[str, _Found]:
    found: dict[str, _Found] = {}
    with console.progress() as progress:
        for count, (path, time, value, unit, record) in enumerate(rows):
            one = found.get(path) or found.setdefault(path, _Found(time, time, record=record))
            one.first, one.last = min(one.first, time), max(one.last, time)
            one.unit = one.unit or unit
            one.rows += 1
            if not isinstance(value, Span):
                one.times.append(time)
                one.values.append(hash(str(float(value) if type(value) is int else value)))
            if _clash(unit, one.unit):
                raise ValueError(f"{path} changes from {one.unit} to {unit} at {iso(time)}; use --since or --only")
            if count % 10_000 == 0:
                progress.show(f"checking: {count} rows", count)
    return found


def _clash(unit: str | None, other: str | None) -> bool:
    return bool(unit and other and unit != other and not conversion(unit, other))


def _surveyed(path: str, one: _Found) -> tuple[Sequence[str], Any]:
    row = {"path": path, "unit": one.unit, "rows": one.rows, "first": iso(one.first), "last": iso(one.last)}
    return (path, one.unit or "", str(one.rows), local(one.first), local(one.last)), row


async def _importers(kv: Client, found: dict[str, _Found], name: str | None) -> list[str]:
    agents = await inventories(kv, [Pattern.exact(Path.parse(path)).text for path in found], name)
    if len(names := {agent.split("/")[1] for agent in agents}) > 1:
        raise click.UsageError(f"several agents are recording; choose one with --agent: {', '.join(sorted(names))}")
    for row in next(iter(agents.values())):
        if _clash(unit := found[row["path"]].unit, row["unit"]):
            raise click.UsageError(f"{row['path']} is recorded in {row['unit']}, but the file has {unit}")
        if (found[row["path"]].record == AMOUNT) != (row["record"] == AMOUNT):
            has = "amounts per period" if row["record"] != AMOUNT else "readings"
            advice = f"import it to another path, or give --record {row['record']}"
            raise click.UsageError(f"{row['path']} is recorded as {row['record']}, but the file has {has}; {advice}")
    return list(agents)


async def _send(console: Console, kv: Client, agents: Sequence[str], rows: Iterator[Row], total: int) -> Counter[str]:
    new: Counter[str] = Counter()
    with halfway(), console.progress(total) as progress:
        for part in _parts(rows):
            points = [row for row in part if not isinstance(row.value, Span)]
            arguments = {
                "path": part[0].name,
                "unit": part[0].unit,
                "record": part[0].record,
                "times": [row.time for row in points],
                "values": [recordable(row.value) for row in points],
                "hours": wire.from_spans([row.value for row in part if isinstance(row.value, Span)]),
            }
            with portion("importing", len(part), "row"):
                added, hours = max([(await call(kv, agent, "insert", arguments))[0] for agent in agents])
            new.update(points=added, hours=hours, known=len(part) - added - hours)
            progress.show(f"importing {part[0].name}", new.total())
    return new


def _parts(rows: Iterator[Row]) -> Iterator[list[Row]]:
    while buffered := list(islice(rows, BUFFERED)):
        groups: dict[tuple[str, str | None], list[Row]] = {}
        for row in buffered:
            groups.setdefault((row.name, row.unit), []).append(row)
        for group in groups.values():
            group.sort(key=lambda row: row.time)
            yield from (group[at : at + PART] for at in range(0, len(group), PART))


async def delete(
    console: Console, *, path: Sequence[str], since: datetime, until: datetime, yes: bool, **given: Any
) -> None:
    """Show what would be deleted, or delete it."""
    if since >= until:
        raise click.UsageError("--since must be before --until")
    token = secrets.token_hex(8)
    limits = {"start": micros(since), "end": micros(until), "above": given["above"], "below": given["below"]}
    found: dict[str, dict[str, Any]] = {}
    async with console.session() as session:
        agents = await inventories(session.client, path, given["agent"])
        work = [(agent, row["path"]) for agent, rows in agents.items() for row in rows]
        if not work:
            raise click.ClickException(f"nothing is recorded at {', '.join(path)}; see kv series list")
        with halfway(), console.progress(len(work)) as progress:
            for done, (agent, name) in enumerate(work):
                progress.show(name, done)
                arguments = {**limits, "id": f"{token} {name}", "path": name, "dry": not yes}
                with portion("clearing", 1, "recording", last=name) if yes else nullcontext():
                    (result,) = await call(session.client, agent, "delete", arguments)
                if result["points"] or result["hours"]:
                    found.setdefault(name, result)
    lines = []
    for name, result in found.items():
        hours = f" and {counted(result['hours'], 'hour')} of statistics" if result["hours"] else ""
        lines.append(f"{name}: {'deleted' if yes else 'would delete'} {counted(result['points'], 'point')}{hours}")
        lines += [f"  {local(time)}  {shown(value)}" for time, value in result["samples"]]
        if result["points"] > len(result["samples"]):
            lines.append("  ...")
    if not (yes and found):
        lines.append(
            "Nothing was deleted. Add --yes to delete; this cannot be undone." if found else "no point matches"
        )
    rows = [
        {"path": name, "points": one["points"], "hours": one["hours"], "deleted": yes} for name, one in found.items()
    ]
    console.answer(rows, "\n".join(lines))
