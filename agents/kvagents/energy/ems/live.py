"""``kv ems why``, ``plan``, ``mode`` and ``report``: the commands for a running site."""

from __future__ import annotations

import re
import time
from typing import Any

import asyncclick as click

from kvagents.energy.ems.report import plan_lines, why_lines
from kvagents.energy.ems.tables import TABLES, cell, csv_text
from kvagents.energy.plan import EnergyPlan
from kvagents.energy.site import Site, read_site
from kvagents.energy.times import moment
from kvagents.energy.words import mode_of
from kvagents.framework import Config, reading_at, values_below
from kvagents.framework.cli.console import Console, ConsoleSession, applies_only
from kvnode.client import Del, Put
from kvnode.core.path import Path
from kvnode.service.installation import how_to_run


async def entries_of(session: ConsoleSession, kind: str) -> dict[Path, Any]:
    """The configuration of all agents of a kind."""
    with session.limit():
        entries = await values_below(session.client, Path(("agent", kind)))
    return {path: value for path, value in entries.items() if len(path) > 2}


async def site_of(session: ConsoleSession, name: str) -> Site:
    """The site of an ems. Raises ClickException."""
    root = Path(("agent", "ems", name))
    everything = await entries_of(session, "ems")
    entries = {path: value for path, value in everything.items() if path.is_below(root)}
    if not entries:
        names = ", ".join(sorted({str(path[2]) for path in everything})) or "none"
        raise click.ClickException(f"no ems is named {name!r}; configured: {names}")
    site, problems = read_site(Config(root, entries))
    if site is None:
        raise click.ClickException(str(problems[0]) if problems else f"{root} is disabled")
    return site


async def _read(console: Console, name: str, entry: str) -> tuple[Site, Any]:
    async with console.session() as session:
        site = await site_of(session, name)
        with session.limit():
            found = await reading_at(session.client, site.dest / entry)
    return site, None if found is None or found.expired else found.value


async def why(console: Console, name: str) -> None:
    """Show the last decision."""
    site, value = await _read(console, name, "why")
    if not isinstance(value, dict) or "parts" not in value:
        raise click.ClickException(f"no decision in the last 30 s; start the agent with: {how_to_run('ems', name)}")
    console.answer(value, "\n".join(why_lines(value, site.zone)) or "there is nothing to control")


async def plan(console: Console, name: str) -> int:
    """Show the plan."""
    site, value = await _read(console, name, "plan")
    found = EnergyPlan.from_value(value)
    if found is None or "cost" not in value:
        raise click.ClickException(f"no plan at {site.dest}.plan; the schedule agent makes it, see kv errors list")
    warning = [] if found.slot_at(time.time()) else ["this plan has expired, so the site runs on self-consumption"]
    console.answer(value, "\n".join([*warning, *plan_lines(value, site.zone)]))
    return 1 if warning else 0


async def mode(console: Console, name: str, mode: str | None, length_s: float) -> None:
    """Show or set the mode."""
    if mode in (None, "auto"):
        applies_only("--for", when="when you set a mode other than auto")
    if mode is None:
        current = mode_of((await _read(console, name, "mode"))[1])
        console.answer({"mode": current}, current)
        return
    if length_s < 1:
        raise click.UsageError("--for: expected 1s or more")
    async with console.session() as session:
        site = await site_of(session, name)
        path = site.dest / "mode"
        with session.limit():
            await session.client.batch([Del(path) if mode == "auto" else Put(path, mode, ttl_ms=int(length_s * 1000))])
    until = None if mode == "auto" else moment(time.time() + length_s)
    console.answer(
        {"mode": mode, "until": until}, f"{mode} until {until.astimezone(site.zone):%a %H:%M}" if until else mode
    )


async def report(console: Console, name: str, table: str, period: str, as_csv: bool) -> None:
    """Show a table of the accounts."""
    if not re.fullmatch(r"(\d{4}(-\d\d){0,2})?", period):
        raise click.UsageError(f"--period: expected a year, month or day such as 2026-04, not {period!r}")
    below, columns, rows_of = TABLES[table]
    async with console.session() as session:
        site = await site_of(session, name)
        with session.limit():
            entries = await values_below(session.client, site.dest / below)
    named = {path[len(site.dest) + len(below) :]: value for path, value in entries.items() if isinstance(value, dict)}
    date = columns[0]
    rows = [row for row in rows_of(named, site.zone) if row[date].startswith(period[: len(row[date])])]
    rows.sort(key=lambda row: row[date])
    if as_csv:
        click.echo(csv_text(columns, rows), nl=False)
        return
    headings = [column.upper().replace("_", " ") for column in columns]
    cells = (([cell(row[column]) for column in columns], row) for row in rows)
    console.show(headings, cells, empty="nothing has been recorded" + (f" in {period}" if period else ""))
