"""``kv series plot``."""

from __future__ import annotations

import os
import shutil
import sys
from collections.abc import Sequence
from dataclasses import asdict, replace
from datetime import datetime
from pathlib import Path as FilePath
from typing import Final

import anyio
import asyncclick as click

from kvagents.framework.cli.console import Console, overridden_by
from kvagents.framework.past import Past
from kvagents.series import svg
from kvagents.series.commands.common import check_period, opened
from kvagents.series.plot import Curve, Look, plot
from kvnode.client import KvError
from kvnode.core.path import Path
from kvnode.data.system.extras import install_command
from kvnode.data.text.typed_times import before

MOST_LINES: Final = 100


async def draw(
    console: Console,
    *,
    path: Sequence[str],
    since: datetime,
    until: datetime,
    offset: str | None,
    height: int,
    ascii: bool,
    follow: bool,
    file: FilePath | None,
) -> None:
    """Draw once, or until interrupted."""
    overridden_by("--file", "--height", "--ascii")
    check_period(since, until)
    if file is not None and file.suffix.lower() not in (".svg", ".png"):
        raise click.UsageError("--file must end in .svg or .png")
    until = min(until, datetime.now().astimezone())
    console.endless, period = follow, until - since
    ascii = ascii or not (sys.stdout.encoding or "").lower().startswith("utf")
    async with opened(console, path) as (past, paths):
        if len(paths) > MOST_LINES:
            raise click.UsageError(f"{len(paths)} paths match, and a plot holds {MOST_LINES}; narrow the pattern")
        while True:
            width = svg.WIDTH // 4 if file else min(max(shutil.get_terminal_size().columns, 30), 500)
            start, end = (until - period).timestamp(), until.timestamp()
            try:
                lines = await _lines(past, paths, until - period, until, offset, width * 4)
            except KvError as error:
                if not follow:
                    raise
                click.echo(f"note: {error}", err=True)
            else:
                if file is not None:
                    _save(file, svg.picture(lines, start, end))
                elif console.format != "human":
                    rows = [{"path": line.name, **asdict(line.points)} for line in lines]
                    (console.record if follow else console.answer)(rows, "")
                else:
                    _print(plot(lines, start, end, Look(width, height, not os.environ.get("NO_COLOR"), ascii)), follow)
            if not follow:
                return
            await anyio.sleep(min(max((end - start) / width / 2, 1.0), 10.0))
            until = datetime.now().astimezone()


async def _lines(
    past: Past, paths: Sequence[Path], since: datetime, until: datetime, offset: str | None, most: int
) -> list[Curve]:
    lines = [Curve(str(path), points) for path, points in (await past.points(paths, since, until, most)).items()]
    if offset:
        shift = until - before(until, offset)
        seconds = shift.total_seconds()
        for path, points in (await past.points(paths, since - shift, until - shift, most)).items():
            times, gaps = [t + seconds for t in points.times], [(a + seconds, b + seconds) for a, b in points.gaps]
            lines.append(Curve(f"{path}, {offset} earlier", replace(points, times=times, gaps=gaps)))
    return lines


def _print(text: str, in_place: bool) -> None:
    if in_place and sys.stdout.isatty():  # overwrite instead of clearing, which would flicker
        text = "\x1b[H" + text.replace("\n", "\x1b[K\n") + "\x1b[J"
    click.echo(text)


def _save(file: FilePath, picture: str) -> None:
    try:
        file.write_bytes(svg.png(picture) if file.suffix.lower() == ".png" else picture.encode())
    except ImportError:
        raise click.UsageError(f"PNG needs resvg-py; write an .svg file, or run {install_command('series')}") from None
    except OSError as error:
        raise click.UsageError(f"cannot write {file}: {error.strerror}") from None
