"""``kv series export``."""

from __future__ import annotations

import csv
import io
import json
import sys
from collections.abc import Callable, Iterator, Sequence
from contextlib import aclosing, contextmanager
from datetime import datetime
from functools import lru_cache
from pathlib import Path as FilePath
from typing import Any, Final, TextIO

import asyncclick as click

from kvagents.framework.cli.console import Console, check_file_name, promised
from kvagents.framework.past.track import Track, between, interleaved
from kvagents.series.commands.common import check_period, opened
from kvagents.series.formats import EPOCH, MICROSECOND, iso, isos
from kvagents.series.formats.cells import write_value
from kvagents.series.formats.line_protocol import line
from kvagents.series.remote.names import filled
from kvagents.series.tables import NEVER
from kvnode.core.path import Path
from kvnode.data.text.csv_text import inert
from kvnode.data.text.plural import counted

_FORMS: Final = {"csv": "CSV", "jsonl": "JSON lines", "line": "line protocol"}


async def export(
    console: Console, *, path: Sequence[str], since: datetime, until: datetime, as_: str | None, file: FilePath | None
) -> None:
    """Write points in order of time."""
    check_period(since, until)
    count = 0
    default = "csv" if console.format in ("human", "csv") else "jsonl"
    form = as_ or next((form for form, name in _FORMS.items() if name == promised(file or "")), default)
    check_file_name(file or "", _FORMS[form])
    start = (since - EPOCH) // MICROSECOND
    async with opened(console, path) as (past, paths), aclosing(past.windows(paths, since, until)) as windows:
        units = {where: points.unit for where, points in (await past.points(paths, since, since)).items()}
        with _output(file) as out, console.progress() as progress:
            if form == "csv":
                out.write("time,path,value,unit\r\n")
            async for window in windows:
                tracks = {where: between(track, start, NEVER) for where, track in window.items()}
                lines = (_WRITERS[form](where, units[where], track) for where, track in tracks.items())
                written = list(filter(None, interleaved(tracks.values(), lines)))
                out.write("".join(written))
                count += len(written)
                if written and not out.isatty():
                    latest = max(track.times[-1] for track in window.values())
                    progress.show(f"{count} points, up to {iso(latest)[:10]}", count)
    if file:
        console.answer({"points": count, "file": str(file)}, f"wrote {counted(count, 'point')} to {file}")


def _csv_lines(path: Path, unit: str | None, track: Track) -> list[str]:
    name = _cell(inert(str(path)))
    unit = _cell(inert(unit or ""))
    values = _texts(track, lambda value: _cell(write_value(value)))
    return [f"{time},{name},{value},{unit}\r\n" for time, value in zip(isos(track.times), values, strict=True)]


def _json_lines(path: Path, unit: str | None, track: Track) -> list[str]:
    name = json.dumps(str(path))
    unit = json.dumps(unit)
    points = zip(isos(track.times), _texts(track, json.dumps), strict=True)
    return [f'{{"time": "{time}", "path": {name}, "value": {value}, "unit": {unit}}}\n' for time, value in points]


def _protocol_lines(path: Path, _: str | None, track: Track) -> list[str]:
    name = filled("{-1}", path) or str(path)
    tags = (("path", str(path)),)
    return ["" if value is None else line(name, tags, time, value) for time, value in zip(*track, strict=True)]


_WRITERS: Final = {"csv": _csv_lines, "jsonl": _json_lines, "line": _protocol_lines}
"""Each returns a line for each point, which is empty if the format cannot express it."""


def _texts(track: Track, write: Callable[[Any], str]) -> list[str]:
    """Format the values. Numbers look the same in each format."""
    return [repr(value) if type(value) is float or type(value) is int else write(value) for value in track.values]


@lru_cache(4_096)
def _cell(text: str) -> str:
    """Quote a text for CSV, where it needs that."""
    row = io.StringIO()
    csv.writer(row).writerow((text, ""))
    return row.getvalue().removesuffix(",\r\n")


@contextmanager
def _output(file: FilePath | None) -> Iterator[TextIO]:
    """Open the output. A regular file is replaced only once the export is complete."""
    if file is None:
        yield sys.stdout
        return
    partial = file if file.exists() and (file.is_symlink() or not file.is_file()) else FilePath(f"{file}.partial")
    try:
        with partial.open("w", encoding="utf-8", newline="") as out:
            yield out
        if partial != file:
            partial.replace(file)
    except OSError as error:
        raise click.UsageError(f"cannot write {file}: {error.strerror}") from None
    finally:
        if partial != file and partial.exists():
            partial.unlink()
