"""The actions behind ``kv cal``. All but ``scan`` work on the tree, so they need neither server nor agent."""

from __future__ import annotations

import sys
import uuid
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from pathlib import Path as FilePath
from typing import Any

import asyncclick as click

from kvagents.cal import ics
from kvagents.cal.agent import Cal
from kvagents.cal.caldav import CalDavAccount
from kvagents.cal.compose import compose, parse_start
from kvagents.cal.config import Calendar
from kvagents.cal.events import DAY, Event, effective, expand, localized
from kvagents.framework import Config, Failed, Machine, shown
from kvagents.framework.cli.console import Console, ConsoleSession, Unreachable, usage_errors
from kvagents.framework.cli.listing import Rows, listing
from kvagents.framework.cli.named_entries import find_named, maps_below
from kvagents.framework.cli.storing import store
from kvagents.framework.toolbox.http_client import HttpClient
from kvagents.framework.toolbox.origins import ALLOW, Origin, parse_allowed
from kvagents.framework.toolbox.steps import Ack, Record
from kvnode.client import Del, Put
from kvnode.core.path import Path
from kvnode.data.system.prompts import ask_secret
from kvnode.data.text.printable import printable


async def _calendars(session: ConsoleSession, name: str | None = None) -> dict[str, Calendar]:
    """The configured calendars by their shortest name, or only the one called `name`."""
    top = Path(("agent", "cal"))
    with session.limit():
        entries = await maps_below(session.client, top)
    agents, found = dict.fromkeys(path[0] for path in entries), {}
    for agent in agents:
        plan = Cal().plan(
            Config(top / (agent,), {top / path: one for path, one in entries.items() if path[0] == agent})
        )
        found.update({Path(path[len(top) :]): calendar for path, calendar in plan.bindings.items()})
        for problem in plan.problems:
            _warn(str(problem))
    if not found:
        raise click.UsageError("found no calendar below agent.cal; add one, or ask for the right to read there")
    paths = list(found) if name is None else [find_named(found, name, "calendar")]
    return {str(Path(path[1:]) if len(agents) == 1 and path[1:] else path): found[path] for path in paths}


def _warn(text: str) -> None:
    click.echo("kv: " + printable(text, replacement=""), err=True)


async def _children(session: ConsoleSession, parent: Path) -> dict[str, Any]:
    with session.limit():
        async with session.client.tree(parent) as rows:
            return {str(row.path[-1]): row.value async for row in rows if len(row.path) == len(parent) + 1}


async def _sources(session: ConsoleSession, calendar: Calendar) -> tuple[dict[str, Any], dict[str, Any]]:
    return await _children(session, calendar.at("source")), await _children(session, calendar.at("local"))


def _clock(time: datetime, calendar: Calendar) -> str:
    return f"{time.astimezone(calendar.zone):%a %Y-%m-%d %H:%M}"


def _when(event: Event, calendar: Calendar) -> tuple[str, str]:
    start = event.start.astimezone(calendar.zone)
    end = event.end.astimezone(calendar.zone)
    if event.all_day:
        time = "all day" if end - start <= DAY else f"through {end - DAY:%Y-%m-%d}"
    else:
        time = f"{start:%H:%M}-{end:%H:%M}" if end - start < DAY else f"{start:%H:%M} to {end:%Y-%m-%d %H:%M}"
    return f"{start:%a %Y-%m-%d}", time


@dataclass(frozen=True, slots=True)
class _Prompted(Machine):
    """A machine whose only secret is a typed password."""

    host: str = ""
    password: str = ""

    def secret(self, name: str) -> Mapping[str, Any]:
        return {"password": self.password} if name == self.host and self.password else {}


@listing({"CALENDAR": "calendar", "URL": "url"}, empty="the account has no calendars")
async def scan(console: Console, url: str, user: str | None, secrets: FilePath | None, allow: Sequence[str]) -> Rows:
    """List the calendars of an account."""
    with usage_errors():
        host = str(Origin.of(url))
        options = {ALLOW.key: parse_allowed(",".join([host, *allow]))}
    machine = Machine(FilePath(), secrets, options)
    if secrets is None:
        if user and not sys.stdin.isatty():
            raise click.UsageError("cannot ask for the password without a terminal; use --secrets FILE")
        machine = _Prompted(FilePath(), None, options, host, ask_secret(f"Password for {host}") if user else "")
    try:
        async with HttpClient(machine) as http:
            found = await CalDavAccount(http, url, user).calendars()
    except Failed as error:
        raise Unreachable(error.message.replace("start the agent with", "add")) from None
    return [{"calendar": name, "url": where} for where, name in found.items()]


@listing(("DAY", "TIME", "CALENDAR", "EVENT"), empty="no events")
async def agenda(console: Console, name: str | None, days: int, start: str) -> Rows:
    """List the events of a period."""
    now, found = datetime.now(UTC), []
    async with console.session() as session:
        for title, calendar in (await _calendars(session, name)).items():
            with usage_errors(sorts=(ValueError, OverflowError)):
                first = localized(parse_start(start, now.astimezone(calendar.zone)), calendar.zone)
                last = first + days * DAY
            sources = effective(*await _sources(session, calendar))
            with console.progress(len(sources)) as progress:
                for done, (uid, text) in enumerate(sources.items()):
                    progress.show(f"reading {title}", done)
                    expansion = expand(uid, text, calendar, first, last)
                    if expansion.problem:
                        _warn(f"{title}: skipped {expansion.problem}")
                    found += [(event, title, calendar) for event in expansion.events.values()]
    return [
        ((*_when(event, calendar), title, event.summary), {"calendar": title, **event.value(now)})
        for event, title, calendar in sorted(found, key=lambda row: (row[0].start, row[0].summary))
    ]


async def _alarms(session: ConsoleSession) -> list[tuple[Record, str, str, Calendar]]:
    found = [
        (record, key, title, calendar)
        for title, calendar in (await _calendars(session)).items()
        for key, value in (await _children(session, calendar.at("alarm"))).items()
        if (record := Record.from_value(value))
    ]
    return sorted(found, key=lambda row: row[0].due)


@listing(("KEY", "DUE", "CALENDAR", "EVENT", "STATE"), empty="no alarms")
async def alarms(console: Console, everything: bool) -> Rows:
    """List the alarms."""
    async with console.session() as session:
        found = await _alarms(session)
    rows, now = [], datetime.now(UTC)
    for record, key, title, calendar in found:
        if everything or (record.state not in ("acknowledged", "expired") and record.due < now + DAY):
            state = f"ringing, step {record.step}" if record.state == "ringing" and record.step else record.state
            if record.deadline and now - record.deadline > timedelta(minutes=1):
                state += " (overdue: is the agent running?)"
            cells = key, _clock(record.due, calendar), title, record.summary, state
            rows.append((cells, {"key": key, "calendar": title, **record.value()}))
    return rows


async def ack(console: Console, key: str | None, snooze: float | None, author: str | None) -> None:
    """Acknowledge or snooze alarms."""
    if snooze is not None and not 0 < snooze <= DAY.total_seconds():
        raise click.UsageError("--snooze must be more than 0 and at most 24h")
    now, rows, writes = datetime.now(UTC), [], {}
    until = None if snooze is None else now + timedelta(seconds=snooze)
    states = ("ringing", "snoozed") if until else ("ringing", "snoozed", "missed")
    async with console.session() as session:
        value = {"author": author or session.client.user or "kv", "at": now, **({"until": until} if until else {})}
        for record, name, title, calendar in await _alarms(session):
            is_named = key is None or key.casefold() == record.summary.casefold()
            if key != name and not (is_named and record.state in states):
                continue
            state = f"snoozed until {_clock(until, calendar)}" if until else "acknowledged"
            earlier = Ack.from_value((await _children(session, calendar.at("ack"))).get(name))
            if record.state == "acknowledged" or earlier == Ack():
                state = "already acknowledged"
            else:
                writes[calendar.at("ack", name)] = value
            rows.append(((title, record.summary, state), {"key": name, "calendar": title, "state": state}))
        if key is not None and not rows:
            raise click.UsageError(f"there is no open alarm {shown(key)}; see kv cal alarms")
        await store(console, session, writes)
    console.show(("CALENDAR", "EVENT", "STATE"), rows, empty="no alarm is ringing")


async def add(console: Console, name: str, summary: str, start: str, **details: Any) -> None:
    """Add one event."""
    now, uid = datetime.now(UTC), str(uuid.uuid4())
    async with console.session() as session:
        ((title, calendar),) = (await _calendars(session, name)).items()
        with usage_errors(sorts=(ValueError, OverflowError)):
            begins = parse_start(start, now.astimezone(calendar.zone))
            text = ics.split(compose(uid, summary, begins, now, **details))[uid]
            first = localized(begins, calendar.zone)
        expansion = expand(uid, text, calendar, first, first + DAY)
        if not expansion.events:
            raise click.UsageError(expansion.problem or "the rule ends before the event starts")
        await store(console, session, {calendar.at("local", uid): text})
    event = min(expansion.events.values(), key=lambda event: event.start)
    console.answer(event.value(now), f"added {summary} to {title}: {' '.join(_when(event, calendar))}")


async def remove(console: Console, name: str, event: str) -> None:
    """Remove one event with all its repetitions."""
    async with console.session() as session:
        ((title, calendar),) = (await _calendars(session, name)).items()
        source, local = await _sources(session, calendar)
        summaries = {uid: ics.summary_of(str(text)).replace("\\", "") for uid, text in effective(source, local).items()}
        uids = [uid for uid, summary in summaries.items() if uid == event or summary.casefold() == event.casefold()]
        if not uids:
            raise click.UsageError(f"{title} has no event {shown(event)}")
        if len(uids) > 1:
            raise click.UsageError(f"{len(uids)} events have that name; give a uid from kv cal list --format json")
        (uid,) = uids
        if calendar.is_feed and uid not in local:
            raise click.UsageError(f"{title} is a read-only feed")
        writes: list[Put | Del] = []
        if calendar.name:  # an empty text asks the agent to delete the event on the server
            writes.append(Put(calendar.at("local", uid), ""))
        elif uid in local:
            writes.append(Del(calendar.at("local", uid)))
        if calendar.url is None and uid in source:  # left over from a former server or feed
            writes.append(Del(calendar.at("source", uid)))
        with session.limit():
            await session.client.batch(writes)
    console.answer({"uid": uid}, f"removed {summaries[uid]} from {title}")


def _read_file(file: FilePath) -> dict[str, str]:
    try:
        with file.open("rb") as stream:
            data = stream.read(ics.MAX_BYTES + 1)
        ics.check_size(0, len(data))
        return ics.split(ics.decode(data))
    except OSError as error:
        raise click.UsageError(f"cannot read {file}: {error.strerror}") from None
    except Failed as error:
        raise click.UsageError(f"{file}: {error.message}") from None


async def import_file(console: Console, name: str, file: FilePath, dry_run: bool) -> int:
    """Add the events of a file. Returns 1 if some were skipped."""
    sources, now, good = _read_file(file), datetime.now(UTC), {}
    async with console.session() as session:
        ((title, calendar),) = (await _calendars(session, name)).items()
        for uid, old in effective(*await _sources(session, calendar)).items():
            if uid in sources and isinstance(old, str):
                sources[uid] = ics.updated(old, sources[uid])
        with console.progress(len(sources)) as progress:
            for done, (uid, text) in enumerate(sources.items()):
                progress.show("checking events", done)
                if problem := expand(uid, text, calendar, now, now + DAY).problem:
                    _warn(f"skipped {problem}")
                else:
                    good[calendar.at("local", uid)] = text
        if not dry_run:
            await store(console, session, good)
    text = f"{'would import' if dry_run else 'imported'} {len(good)} of {len(sources)} events into {title}"
    console.answer({"imported": len(good), "skipped": len(sources) - len(good), "dry_run": dry_run}, text)
    return int(len(good) < len(sources))
