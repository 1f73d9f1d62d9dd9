"""``kv series import`` and ``kv series delete``. Both go to every running instance; the others catch up later."""

from __future__ import annotations

import errno
import math
import secrets
import shutil
import sys
from collections import Counter, defaultdict
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager, nullcontext
from dataclasses import dataclass, field
from datetime import datetime
from functools import cache
from pathlib import Path as FilePath
from tempfile import NamedTemporaryFile, TemporaryFile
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
from kvagents.series.commands.staging import BATCH, Point, Staged, Staging, do_units_clash
from kvagents.series.formats import EPOCH, Hints, Row, iso
from kvagents.series.formats.detect import read_file
from kvagents.series.tables import NEVER
from kvagents.series.union import MS
from kvnode.client import Change, Client
from kvnode.core.path import ROOT, Path, PathError, Pattern, typed
from kvnode.data.text.plural import counted
from kvnode.data.text.printable import printable

HISTORY: Final = "@.history"
PART_BYTES: Final = 360_000
"""The size of one call. It fits in an event, and does not keep the agent's store busy for long."""
POINT_BYTES: Final = 18
HOUR_BYTES: Final = 64
MOST_LISTED: Final = 100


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
    renamed = dict(typed(pair).rsplit("=", 1) for pair in renames)

    @cache
    def target(name: str) -> str | None:
        name = typed(name)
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
    skipped = _Skipped()
    hints = Hints(
        given["time_format"], given["decimal"], given["zone"], given["label"], skipped.add, given["time_column"]
    )
    selection = _Selection(target, micros(since), micros(until) if until else math.inf, given["record"], skipped.add)
    with ExitStack() as stack:
        history = await _history(console, given["only"], since) if file == HISTORY else None
        with _explaining_a_full_disk(), usage_errors(str(file)), console.progress() as progress, ExitStack() as files:
            staging = Staging(files.enter_context(TemporaryFile()))
            paths = staging.paths
            rows = read_file(_rereadable(file, files), hints, target) if history is None else history
            for batch in selection.batches(rows):
                staging.add(batch)
                total = sum(staged.rows for staged in paths.values())
                progress.show(f"checking: {total} rows", total)
            if not paths:
                raise ValueError(next(reversed(skipped.reasons), "found nothing to import"))
            ties = {path: _ties(staging, path, are_allowed=given["keep_ties"]) for path in paths}
            stack.push(files.pop_all())
        skipped.show()
        _warn_of_unmatched(given["only"], given["map"], selection.names)
        if given["dry_run"]:
            console.show(
                ("PATH", "UNIT", "ROWS", "FIRST", "LAST"), [_surveyed(*item) for item in sorted(paths.items())]
            )
            return
        async with console.session() as session:
            agents = await _importers(session.client, paths, given["agent"])
            new = await _send(console, session.client, agents, _parts(staging, ties), total)
    hours = f" and {counted(new['hours'], 'hour')} of statistics" if new["hours"] else ""
    known = f"; {new['known']} were already there" if new["known"] else ""
    left = f"; skipped {skipped.count}" if skipped.count else ""
    text = f"imported {counted(new['points'], 'point')}{hours} into {counted(len(paths), 'path')}{known}{left}"
    console.answer({**new, "paths": len(paths), "skipped": skipped.count}, text)


@dataclass(slots=True)
class _Selection:
    """Chooses the rows that are wanted and can be recorded."""

    target: Callable[[str], str | None]
    start: int
    end: float
    record: str | None
    skip: Callable[[str], None]
    names: set[str] = field(default_factory=set)
    """The names that have been read."""

    def batches(self, rows: Iterable[Row]) -> Iterator[dict[str, list[Point]]]:
        """Yield the points by path, a batch at a time."""
        latest = micros(datetime.now().astimezone()) + DAY
        batch: dict[str, list[Point]] = defaultdict(list)
        for count, row in enumerate(rows, 1):
            time = row.time
            given = row.value
            self.names.add(row.name)
            if (path := self.target(row.name)) and self.start <= time < self.end:
                value = given if type(given) is Span else recordable(given)
                if time > latest:
                    self.skip(f"{path} at {iso(min(time, NEVER))}: it is in the future")
                elif value is None and given is not None:
                    expected = f"a number, boolean or text of up to {LONGEST_TEXT} characters"
                    self.skip(f"{path} at {iso(time)}: {quoted(given)} is not {expected}")
                else:
                    batch[path].append((time, value, row.unit, self.record or row.record))
            if count % BATCH == 0:
                yield batch
                batch = defaultdict(list)
        yield batch


def _ties(staging: Staging, path: str, *, are_allowed: bool) -> set[int]:
    """Find the times at which a path has several different values. Raises ValueError unless they are allowed."""
    ties = staging.ties(path)
    if not are_allowed and (time := next(ties, None)) is not None:
        advice = "tell the rows apart with --label COLUMN or --zone, or use --keep-ties"
        raise ValueError(f"{path} has different values for the same time, {local(time)}; {advice}")
    return set(ties)


@contextmanager
def _explaining_a_full_disk() -> Iterator[None]:
    """Explain a lack of room for temporary files. Closing them can fail too, so do that within the block."""
    try:
        yield
    except OSError as error:
        if error.errno not in (errno.ENOSPC, errno.EDQUOT, errno.EFBIG):
            raise
        advice = "set TMPDIR to a folder with more room"
        raise click.ClickException(f"cannot write a temporary file: {error.strerror}; {advice}") from None


def _rereadable(file: str, stack: ExitStack) -> FilePath:
    """Return a file that can be read more than once. A pipe is copied to a temporary file."""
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


def _surveyed(path: str, one: Staged) -> tuple[Sequence[str], Any]:
    row = {"path": path, "unit": one.unit, "rows": one.rows, "first": iso(one.first), "last": iso(one.last)}
    return (path, one.unit or "", str(one.rows), local(one.first), local(one.last)), row


async def _importers(kv: Client, found: dict[str, Staged], name: str | None) -> list[str]:
    agents = await inventories(kv, [Pattern.exact(Path.parse(path)).text for path in found], name)
    if len(names := {agent.split("/")[1] for agent in agents}) > 1:
        raise click.UsageError(f"several agents are recording; choose one with --agent: {', '.join(sorted(names))}")
    for row in next(iter(agents.values())):
        if do_units_clash(unit := found[row["path"]].unit, row["unit"]):
            raise click.UsageError(f"{row['path']} is recorded in {row['unit']}, but the file has {unit}")
        if (found[row["path"]].record == AMOUNT) != (row["record"] == AMOUNT):
            has = "amounts per period" if row["record"] != AMOUNT else "readings"
            advice = f"import it to another path, or give --record {row['record']}"
            raise click.UsageError(f"{row['path']} is recorded as {row['record']}, but the file has {has}; {advice}")
    return list(agents)


async def _send(
    console: Console, kv: Client, agents: Sequence[str], parts: Iterable[tuple[str, list[Point]]], total: int
) -> Counter[str]:
    new: Counter[str] = Counter()
    with halfway(), console.progress(total) as progress:
        for path, part in parts:
            _, _, unit, record = part[0]
            spans = [point[1] for point in part if type(point[1]) is Span]
            points = [point for point in part if type(point[1]) is not Span] if spans else part
            arguments = {
                "path": path,
                "unit": unit,
                "record": record,
                "times": [point[0] for point in points],
                "values": [point[1] for point in points],
                "hours": wire.from_spans(spans),
            }
            with portion("importing", len(part), "row"):
                added, hours = max([(await call(kv, agent, "insert", arguments))[0] for agent in agents])
            new.update(points=added, hours=hours, known=len(part) - added - hours)
            progress.show(f"importing {path}", new.total())
    return new


def _parts(staging: Staging, ties: Mapping[str, set[int]]) -> Iterator[tuple[str, list[Point]]]:
    """Yield the path and the points for each call."""
    for path in staging.paths:
        for group in staging.groups(path, ties[path]):
            size = PART_BYTES // _most_bytes([point[1] for point in group])
            yield from ((path, group[at : at + size]) for at in range(0, len(group), size))


def _most_bytes(values: Sequence[Any]) -> int:
    """Return the size in a call of the largest of these rows."""
    types = set(map(type, values))
    longest = 0
    if str in types:
        longest = max(len(value.encode(errors="replace")) for value in values if type(value) is str)
    return max(POINT_BYTES + longest, HOUR_BYTES if Span in types else 0)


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
