"""``kv series correct``, ``rename`` and ``backup``."""

from __future__ import annotations

import math
import secrets
import sqlite3
from datetime import datetime
from pathlib import Path as FilePath

import anyio.to_thread
import asyncclick as click

from kvagents.framework.cli.console import FOLDER, Console, check_file_name, halfway, portion
from kvagents.framework.past.track import micros
from kvagents.series.backup import copy_store
from kvagents.series.commands.common import call, inventories, local, shown
from kvnode.client import Client
from kvnode.core.path import Path, Pattern


async def correct(console: Console, *, path: Path, at: datetime, gain: float | None, undo: bool, agent: str) -> None:
    """Set what a counter gained in one hour."""
    if undo == (gain is not None) or not math.isfinite(gain or 0):
        raise click.UsageError("give either --gain NUMBER or --undo")
    arguments = {"path": str(path), "time": micros(at), "gain": gain, "made": micros(datetime.now().astimezone())}
    async with console.session() as session:
        found = await inventories(session.client, [Pattern.exact(path).text], agent)
        results = [(await call(session.client, name, "correct", arguments))[0] for name in found if found[name]]
    if not results:
        raise click.ClickException(f"nothing is recorded at {path}; see kv series list")
    done = results[0]
    change = f"{shown(done['gain'])} instead of {shown(done['before'])} {done['unit'] or ''}".rstrip()
    text = f"{path}: the hour from {local(done['start'], '%Y-%m-%d %H:%M')} counts {change}"
    console.answer({"path": str(path), "gain": done["gain"], "before": done["before"], "unit": done["unit"]}, text)


async def rename_series(kv: Client, old: Path, new: Path, agent: str | None = None) -> dict[str, str]:
    """Move what is recorded at and below `old`, on every running instance. Returns the new path for each old one."""
    if old.is_below(new) or new.is_below(old):
        raise click.UsageError("one path must not lie within the other")
    moved, token, end = {}, secrets.token_hex(8), micros(datetime.now().astimezone())
    for name, rows in (await inventories(kv, [Pattern.below(old).text], agent)).items():
        for row in rows:
            source = row["path"]
            moved[source] = str(new / Path.parse(source)[len(old) :])
            arguments = {"id": f"{token} {source}", "path": source, "to": moved[source], "end": end}
            with portion("moving", 1, "recording", last=source):
                await call(kv, name, "rename", arguments)
    return moved


async def rename(console: Console, *, old: Path, new: Path, agent: str | None) -> None:
    """Move series to another path."""
    from kvnode.cli.trust.access import warn_of_move

    async with console.session() as session:
        with halfway():
            moved = await rename_series(session.client, old, new, agent)
        await warn_of_move(session.client, {Path.parse(source): Path.parse(target) for source, target in moved.items()})
    if not moved:
        raise click.ClickException(f"nothing is recorded at {old}; see kv series list")
    console.answer(moved, "\n".join(f"moved {source} to {target}" for source, target in moved.items()))


async def backup(console: Console, *, data: FilePath, target: FilePath) -> None:
    """Copy the series of an agent on this machine."""
    check_file_name(target, FOLDER)
    try:
        await anyio.to_thread.run_sync(copy_store, data, target)
    except OSError as error:
        raise click.ClickException(f"cannot copy the series: {error.filename or target}: {error.strerror}") from None
    except sqlite3.Error as error:
        raise click.ClickException(f"cannot copy the series: {error}") from None
    console.answer({"target": str(target)}, f"copied the series to {target}")
