"""The commands for a running plant. They only read and write the tree."""

from __future__ import annotations

import time
from contextlib import suppress
from typing import Any, Final

import anyio
import asyncclick as click

from kvagents.energy.heat.config import Plant, Source, read_plant
from kvagents.energy.heat.report import Row, stages, status_cells, verdict, why_lines
from kvagents.energy.times import DAY_S, moment
from kvagents.framework import Config, reading_at, values_below
from kvagents.framework.cli.console import Console, ConsoleSession, no_effect
from kvnode.client import Del, KvError, Put
from kvnode.core.path import Path
from kvnode.service.installation import how_to_run

TEST_LEASE_MS: Final = 30_000
POLL_S: Final = 1.0


async def _plant(session: ConsoleSession, name: str) -> Plant:
    root = Path(("agent", "heat", name))
    with session.limit():
        entries = await values_below(session.client, root)
    if not entries:
        raise click.ClickException(f"no heating is named {name!r}; see kv list agent.heat")
    plant, problems = read_plant(Config(root, entries))
    if plant is None:
        raise click.ClickException(str(problems[0]) if problems else f"{root} is disabled")
    return plant


async def _current(session: ConsoleSession, path: Path) -> Any:
    with session.limit():
        found = await reading_at(session.client, path)
    return None if found is None or found.expired else found.value


async def _decision(session: ConsoleSession, plant: Plant, name: str) -> Row:
    value = await _current(session, plant.dest / "why")
    if not isinstance(value, dict) or not {"summary", "parts"} <= value.keys():
        raise click.ClickException(f"no decision in the last 30 s; start the agent with: {how_to_run('heat', name)}")
    return value


async def _read(console: Console, name: str) -> tuple[Plant, Row]:
    async with console.session() as session:
        plant = await _plant(session, name)
        return plant, await _decision(session, plant, name)


async def status(console: Console, name: str) -> int:
    """Print the state of each part."""
    plant, why = await _read(console, name)
    rows = [*why["parts"], {"name": "outside", "readings": {}, "temp": why["outside"], "problem": why["problem"]}]
    console.show(("PART", "STATE", "SINCE", "DETAILS"), [(status_cells(row, plant.zone), row) for row in rows])
    return int(any(row["problem"] for row in rows))


async def why(console: Console, name: str) -> None:
    """Print the last decision."""
    plant, why = await _read(console, name)
    console.answer(why, "\n".join(why_lines(why, plant.zone)))


async def set_(console: Console, name: str, mode: str, length_s: float | None) -> None:
    """Write the mode."""
    if mode == "auto":
        no_effect("--for", when="with the mode auto")
    if length_s is not None and not 1 <= length_s <= 366 * DAY_S:
        raise click.UsageError("--for must be between 1s and 366d")
    ttl_ms = None if length_s is None or mode == "auto" else int(length_s * 1000)
    async with console.session() as session:
        plant = await _plant(session, name)
        with session.limit():
            await session.client.batch([Put(plant.dest / "mode", mode, ttl_ms=ttl_ms)])
    until = None if ttl_ms is None else moment(time.time() + ttl_ms / 1000).astimezone(plant.zone)
    console.answer({"mode": mode, "until": until}, f"{mode} until {until:%a %d %b %H:%M}" if until else mode)


async def test(console: Console, name: str, source: str) -> int:
    """Start a source, and print each stage."""
    async with console.session() as session:
        plant = await _plant(session, name)
        names = [one.name for one in plant.all(Source)]
        path = plant.dest / "test"

        async def look() -> Row:
            why = await _decision(session, plant, name)
            for row in why["parts"]:
                if row["name"] == source and "passed" in row:
                    return {**row, "time": why["time"]}
            raise click.ClickException(f"no source is named {source!r}; {name} has: {', '.join(names) or 'none'}")

        first = row = await look()
        if (other := await _current(session, path)) not in (None, source):
            raise click.ClickException(f"{other} is being tested; wait until that has ended")
        has_begun = False
        try:
            with console.progress() as progress:
                while (result := verdict(row, first["errors"])) is None:
                    progress.show(f"{row['state']}: {(has_begun and stages(row)) or row['reason']}")
                    with session.limit():
                        await session.client.batch([Put(path, source, ttl_ms=TEST_LEASE_MS)])
                    await anyio.sleep(min(POLL_S, plant.cycle_s))
                    row = await look()
                    has_begun |= row["state"] in ("wait_flow", "wait_power", "wait_temp")
        finally:
            with anyio.move_on_after(2, shield=True), suppress(KvError):
                await session.client.batch([Del(path)])
    if not has_begun and result != "good":
        row = {**row, "passed": {}}  # those of an earlier start
    note = "already running" if row is first and result == "good" else ""
    value = {"source": source, "result": result, "passed": row["passed"]}
    console.answer(value, ": ".join(filter(None, (note, stages(row), result))))
    return int(result != "good")
