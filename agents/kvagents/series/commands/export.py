"""``kv series export``."""

from __future__ import annotations

import csv
import json
import sys
from collections.abc import Iterator, Sequence
from contextlib import aclosing, contextmanager
from datetime import datetime
from pathlib import Path as FilePath
from typing import Final, TextIO

import asyncclick as click

from kvagents.framework.cli.console import Console
from kvagents.series.commands.common import check_period, opened
from kvagents.series.formats import EPOCH, MICROSECOND, iso
from kvagents.series.formats.cells import write_value
from kvagents.series.formats.line_protocol import line
from kvagents.series.remote.names import filled
from kvnode.cli.arguments.file_names import check_file_name, promised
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
    async with opened(console, path) as (past, paths), aclosing(past.changes(paths, since, until)) as changes:
        known = {where: (str(where), points.unit) for where, points in (await past.points(paths, since, since)).items()}
        with _output(file) as out, console.progress() as progress:
            table = csv.writer(out)
            if form == "csv":
                table.writerow(("time", "path", "value", "unit"))
            async for change in changes:
                time, value, (name, unit) = (change.time - EPOCH) // MICROSECOND, change.value, known[change.path]
                if change.time < since or (form == "line" and value is None):
                    continue
                if form == "csv":
                    table.writerow((iso(time), inert(name), write_value(value), inert(unit or "")))
                elif form == "jsonl":
                    out.write(json.dumps({"time": iso(time), "path": name, "value": value, "unit": unit}) + "\n")
                else:
                    out.write(line(filled("{-1}", change.path) or name, (("path", name),), time, value))
                if (count := count + 1) % 5_000 == 0 and not out.isatty():
                    progress.show(f"{count} points, up to {change.time:%Y-%m-%d}", count)
    if file:
        console.answer({"points": count, "file": str(file)}, f"wrote {counted(count, 'point')} to {file}")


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
