"""Derives a calendar's events, values and alarms from its sources in the tree."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from datetime import datetime
from typing import Any, Final

import anyio
import anyio.lowlevel

from kvagents.cal.config import Calendar
from kvagents.cal.events import DAY, MAX_OCCURRENCES, Event, Expansion, effective, expand
from kvagents.cal.sync import Sync
from kvagents.framework.errors import Failed
from kvagents.framework.link import Link
from kvagents.framework.toolbox.alarms import KEEP, Alarms
from kvagents.framework.toolbox.mirror import Mirror
from kvnode.client import ABSENT
from kvnode.data.errors import Severity

SETTLE_S: Final = 0.1
"""The pause after a write. It bounds the traffic while two instances disagree after a partition."""


class Runner:
    """One calendar. Synchronization and alarms have tasks of their own, so a slow server delays nothing."""

    def __init__(self, link: Link, calendar: Calendar) -> None:
        self._link, self._calendar = link, calendar
        self._tree = Mirror(link)
        self._alarms = Alarms(link, calendar.dest, calendar.steps, self._tree.wake)
        self._sync = Sync(link, calendar)
        self._part = link.path / ("event",)
        self._day: datetime | None = None
        self._sources: dict[str, Any] = {}
        self._expansions: dict[str, Expansion] = {}
        self._current: dict[str, Expansion] = {}
        """The expansions that have events or alarms."""

    async def run(self) -> None:
        """Run until cancelled."""
        link, calendar = self._link, self._calendar
        link.begin([self._part, *self._alarms.parts, *self._sync.parts, *(match.path for match in calendar.matches)])
        for name in ("now", "next"):
            link.feeds(calendar.at(name), link.path, None)
        for match in calendar.matches:
            if match.kind or match.unit or match.dest.is_below(calendar.dest):
                link.feeds(match.dest, match.path, None, kind=match.kind, unit=match.unit)
        with self._tree as tree:
            for top in (calendar.dest, *{one.dest for one in calendar.matches if not one.dest.is_below(calendar.dest)}):
                tree.follow(top)
            await tree.loaded()
            link.up()
            async with anyio.create_task_group() as tasks:
                tasks.start_soon(self._alarms.run)
                if calendar.url:
                    tasks.start_soon(self._sync.run, calendar.url)
                while True:
                    await self._expand(link.wall().replace(hour=0, minute=0, second=0, microsecond=0))
                    self._update_alarms(link.wall())
                    await tree.wait(await self._publish(link.wall()))

    async def _expand(self, day: datetime) -> None:
        """Expand the sources that changed, and all of them once a day."""
        calendar = self._calendar
        sources = effective(self._tree.children(calendar.at("source")), self._tree.children(calendar.at("local")))
        if (day, sources) == (self._day, self._sources):
            return
        expansions = {}
        for uid, text in sources.items():
            if day == self._day and self._sources.get(uid, ABSENT) == text:
                expansions[uid] = self._expansions[uid]
            else:
                expansions[uid] = expand(uid, text, calendar, day - KEEP, day + (calendar.days + 1) * DAY)
                await anyio.lowlevel.checkpoint()
        self._day, self._sources, self._expansions = day, sources, expansions
        self._current, problems = _within_limit(expansions)
        if problems:
            more = f" (and {len(problems) - 1} more)" if len(problems) > 1 else ""
            self._link.failed(self._part, "bad_event", f"skipped {problems[0]}{more}", Severity.WARNING)
        else:
            self._link.works(self._part)

    def _update_alarms(self, now: datetime) -> None:
        alarms, records = {}, self._alarms.records
        acks: dict[str, datetime] = {}
        for uid, expansion in self._current.items():
            alarms.update(expansion.alarms)
            for key, alarm in expansion.alarms.items():
                # The stamp covers all earlier alarms of the series, so it is the due time and never in the future.
                if (
                    key in records
                    and records[key].state == "acknowledged"
                    and not alarm.acknowledged
                    and alarm.due <= now
                ):
                    acks[uid] = max(alarm.due, acks.get(uid, alarm.due))
        self._alarms.update(alarms)
        self._sync.update(acks, is_ringing=any(record.state == "ringing" for record in records.values()))

    async def _publish(self, now: datetime) -> datetime | None:
        """Write the events and values. Returns when they change next."""
        tree, calendar = self._tree, self._calendar
        events = {
            key: one for found in self._current.values() for key, one in found.events.items() if one.end > now - DAY
        }
        ordered: list[Event] = sorted(events.values(), key=lambda event: (event.start, event.summary, event.uid))
        running = [event.summary for event in ordered if event.state(now) == "running"]
        upcoming = next((event.value(now) for event in ordered if event.start > now), None)
        await self._write_matches(running)
        writes = tree.replacing(calendar.at("event"), {key: event.value(now) for key, event in events.items()})
        writes |= tree.differing({calendar.at("now"): running, calendar.at("next"): upcoming})
        if writes:
            await tree.write(writes)
            await anyio.sleep(SETTLE_S)
        return min((time for event in ordered for time in (event.start, event.end) if time > now), default=None)

    async def _write_matches(self, running: Sequence[str]) -> None:
        """Write a value only when the outcome changes, so that a manual override lasts, even across a restart."""
        tree, calendar = self._tree, self._calendar
        dests = {str(match.dest): match.dest for match in calendar.matches}
        for name, dest in dests.items():
            matches = [match for match in calendar.matches if match.dest == dest]
            values = [match.value for match in matches if match.matches(running)]
            values += [match.otherwise for match in matches if match.otherwise is not ABSENT]
            memo = calendar.at("match", name)
            outcome = {"value": values[0]} if values else {}
            writes = tree.differing({memo: outcome})
            if values and tree.value(memo) != outcome:
                writes[dest] = values[0]
            try:
                await tree.write(writes)
                self._link.works(matches[0].path)
            except Failed as error:
                self._link.failed(matches[0].path, error.code, error.message)
        obsolete = tree.children(calendar.at("match")).keys() - dests.keys()
        await tree.write({calendar.at("match", name): ABSENT for name in obsolete})


def _within_limit(expansions: Mapping[str, Expansion]) -> tuple[dict[str, Expansion], list[str]]:
    """The expansions to publish, and why others are skipped. The largest series give way first."""
    kept, total = {}, 0
    problems = [one.problem for one in expansions.values() if one.problem]
    for size, uid in sorted((len(one.events) + len(one.alarms), uid) for uid, one in expansions.items()):
        total += size
        if total > MAX_OCCURRENCES:
            problems.append(f"{uid!r}: the calendar has more than {MAX_OCCURRENCES} events and alarms; reduce days")
        elif size:
            kept[uid] = expansions[uid]
    return kept, problems
