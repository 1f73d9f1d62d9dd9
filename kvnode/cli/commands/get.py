"""``kv get``: the value at a path."""

from __future__ import annotations

from datetime import UTC, datetime
from typing import TYPE_CHECKING, Any

import asyncclick as click

from kvnode.cli.arguments.hints import existing
from kvnode.cli.arguments.idle_options import overridden_by
from kvnode.cli.arguments.rows import PATH, lease_text
from kvnode.cli.command import command
from kvnode.cli.connecting.session import CommandSession
from kvnode.cli.console import Console
from kvnode.cli.entries.described import may_be_point
from kvnode.cli.errors import CliError, Exit, complain, usage
from kvnode.cli.inputs.value_files import write_value
from kvnode.cli.output.render import Output, full_value, short_value
from kvnode.cli.output.template import FIELDS, template_option, values_output
from kvnode.core.path import Path
from kvnode.data.text.times import age, rfc3339
from kvnode.data.text.value_text import to_data

if TYPE_CHECKING:
    from kvnode.client import Reading, Verdict


@command(
    "get",
    examples=(
        "kv get home.attic.temp",
        "kv get home.attic.temp --format json",
        "kv get home.attic.temp --details",
        "kv get home.attic.temp home.cellar.temp",
    ),
)
@click.argument("path", type=PATH, nargs=-1, required=True)
@click.option("--details", is_flag=True, help="Also print dot, time, author, and all concurrent versions.")
@click.option("--file", metavar="FILE", help="Write the exact bytes or text to FILE. - is standard output.")
@click.option(
    "--counter", is_flag=True, help="Sum the numbers at and directly below PATH, even if it is not a counter."
)
@template_option
async def get(
    console: Console, path: tuple[Path, ...], details: bool, template: str | None, file: str | None, counter: bool
) -> None:
    """Print the value at PATH, or the main part of the device at PATH.

    Text is printed unchanged, and other values as JSON. --format json always prints JSON, which kv set reads back
    exactly. If there is no value, the exit code is 1. A value that cannot be trusted, because its device is lost or its
    lease has expired, is still printed, with a warning on standard error.

    With several paths, each value takes one line, which is empty if the value is missing. Machine formats then print
    the same rows as kv list.
    """
    from kvnode.client.rows import details_row

    overridden_by("--template", "--details")
    out = values_output(console, template, () if details else FIELDS)
    modes = (file is not None, counter, details or template is not None or len(path) > 1)
    if sum(modes) > 1:
        raise usage("--file and --counter each take one path, and no other option for the output")
    async with console.session() as link:
        link.warn_if_behind()
        if counter:
            await _counter(link, console.output(), path[0])
            return
        if file is not None:
            reading, _ = await _read(link, path[0])
            write_value(file, reading.path, reading.value)
            return
        if len(path) > 1 or out.tabular:
            await _several(link, out, path, details)
            return
        reading, verdict = await _read(link, path[0])
    if details:
        out.one(details_row(reading) | _quality(verdict), lambda: _details(reading, verdict))
    elif out.human:
        out.line(full_value(reading.value, terminal=out.terminal))
    else:
        out.one(to_data(reading.value), str)


async def _read(link: CommandSession, path: Path) -> tuple[Reading, Verdict | None]:
    """Read a value, and warn if it cannot be trusted. The verdict is None unless an agent provides it."""
    if await may_be_point(link, path):
        return await _read_point(link, path)
    with link.limit():
        reading = await existing(link, path)
    _warn_of_expiry(reading)
    return reading, None


def _warn_of_expiry(reading: Reading) -> None:
    if reading.expired:
        complain(f"{reading.path} is stale: {lease_text(reading, datetime.now(UTC))}")


async def _read_point(link: CommandSession, path: Path) -> tuple[Reading, Verdict | None]:
    """Like :func:`_read`, for a path that may be a point, a device or a group."""
    from kvnode.client import NotFound
    from kvnode.client.points import load_point, main_part, read_group

    with link.limit():
        points = await load_point(link.client, path)
        group = None if path in points.sources else await read_group(link.client, path)
        if group is not None and group.reading is not None:
            if not group.verdict.is_fresh:
                complain(f"{path} is {group.verdict}")
            return group.reading, group.verdict
        if path not in points.sources and (meant := await main_part(link.client, path)) != path:
            path = meant
            points = await load_point(link.client, path)
        try:
            reading = await existing(link, path)
        except (NotFound, CliError):
            if path not in points.sources:
                raise
            why = points.judge(path, None, datetime.now(UTC)).reason
            raise CliError(f"no value at {path}: {why}", Exit.NOT_FOUND) from None
    _warn_of_expiry(reading)
    verdict = points.judge(path, reading, datetime.now(UTC))
    if not verdict.is_fresh and not reading.expired:
        complain(f"{path} is {verdict}")
    return reading, verdict if points.is_rated(path) else None


async def _counter(link: CommandSession, out: Output, path: Path) -> None:
    from kvnode.client.counters import counter_shares, total_of

    with link.limit():
        shares = await counter_shares(link.client, path)
    if not shares:
        raise CliError(f"no counter at {path}", Exit.NOT_FOUND)
    total = total_of(shares)
    out.one({"path": str(path), "value": total} if out.tabular else total, lambda: str(total))


def _quality(verdict: Verdict | None) -> dict[str, Any]:
    return {} if verdict is None else verdict.row()


async def _several(link: CommandSession, out: Output, paths: tuple[Path, ...], details: bool) -> None:
    """Print the values that exist, then raise CliError if any is missing."""
    from kvnode.client import NotFound
    from kvnode.client.rows import details_row, reading_row

    missing: list[str] = []
    with out.items() as write:
        for path in paths:
            try:
                reading, verdict = await _read(link, path)
            except (NotFound, CliError) as error:
                if isinstance(error, CliError) and error.exit != Exit.NOT_FOUND:
                    raise
                missing.append(str(error))
                if out.human:
                    out.line("")
                continue
            if out.human:
                out.line(f"{_details(reading, verdict)}\n" if details else short_value(reading.value))
            else:
                write((details_row(reading) if details else reading_row(reading)) | _quality(verdict))
    if missing:
        raise CliError(missing[0], Exit.NOT_FOUND, lines=missing)


def _details(reading: Reading, verdict: Verdict | None) -> str:
    now = datetime.now(UTC)
    lines = [
        f"path      {reading.path}",
        f"value     {short_value(reading.value)}",
        f"written   {rfc3339(reading.time)} ({age(reading.time, now)})",
        f"by        {reading.author or '-'} at node {reading.node}",
        f"dot       {reading.dot}",
        f"conflict  {'yes' if reading.conflict else 'no'}",
    ]
    if verdict is not None:
        lines.append(f"quality   {verdict}")
    if reading.lease is not None:
        lines.append(f"lease     {lease_text(reading, now)}")
    if reading.conflict:
        lines += [
            f"  version {s.dot}  {'deleted' if s.deleted else short_value(s.value)}  {age(s.time, now)}"
            for s in reading.siblings
        ]
    return "\n".join(lines)
