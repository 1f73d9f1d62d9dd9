"""Derives a calendar's events, values and alarms from its sources in the tree."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from datetime import datetime, timedelta
from typing import Any, Final

import anyio
import anyio.lowlevel

from kvagents.cal.config import Calendar
from kvagents.cal.events import DAY, MAX_OCCURRENCES, Event, Expansion, effective, expand
from kvagents.cal.sync import Sync
from kvagents.framework import Failed, Link
from kvagents.framework.toolbox.alarms import KEEP, Alarms
from kvagents.framework.toolbox.followed_clock import FollowedClock
from kvagents.framework.toolbox.mirror import SubtreeMirror
from kvnode.client import ABSENT
from kvnode.core.path import Path
from kvnode.data.clock import AWAITS_SERVER, CLOCK, LOOK_S, SYSTEM, TRUST_AFTER_S
from kvnode.data.errors import Severity
from kvnode.model.sources import Quality

AFTER_WRITE_S: Final = 0.1
"""The pause after a write. It bounds the traffic while two instances disagree after a partition."""
BEHIND: Final = timedelta(minutes=2)
"""A clock that starts this far before the calendar's own last write is taken to be wrong."""


class Runner:
    """One calendar. Synchronization and alarms have tasks of their own, so a slow server delays nothing."""

    def __init__(self, link: Link, calendar: Calendar) -> None:
        self._link = link
        self._calendar = calendar
        self._tree = SubtreeMirror(link)
        self._alarms = Alarms(link, calendar.dest, calendar.steps, self._tree.wake)
        self._sync = Sync(link, calendar)
        self._part = link.path / ("event",)
        self._day: datetime | None = None
        self._sources: dict[str, Any] = {}
        self._expansions: dict[str, Expansion] = {}
        self._current: dict[str, Expansion] = {}
        """The expansions that have events or alarms."""
        self._clock_part = link.path / ("clock",)
        self._clock = FollowedClock(link)
        self._has_run_before = False
        self._before_step: dict[str, tuple[Any, Expansion]] = {}
        """Sources with their expansion from before a step of the clock. Their alarms stay while it is in doubt."""
        self._held: dict[str, dict[str, Any]] = {}
        """The outcomes that only a step of the clock has brought about, and that are not written yet."""

    async def run(self) -> None:
        """Run until cancelled."""
        link, calendar = self._link, self._calendar
        parts = self._part, self._clock_part, *self._alarms.parts, *self._sync.parts
        link.begin([*parts, *(match.path for match in calendar.matches)])
        for name in ("now", "next"):
            link.feeds(calendar.at(name), link.path, None)
        for match in calendar.matches:
            if (match.kind or match.unit or match.dest.is_below(calendar.dest)) and await self._provides(match.dest):
                link.feeds(match.dest, match.path, None, kind=match.kind, unit=match.unit)
        with self._tree as tree, link.explaining(self._reason):
            for top in (calendar.dest, *{one.dest for one in calendar.matches if not one.dest.is_below(calendar.dest)}):
                tree.follow(top)
            await tree.loaded()
            self._has_run_before = tree.value(calendar.at("now")) is not ABSENT
            link.up()
            async with anyio.create_task_group() as tasks:
                tasks.start_soon(self._alarms.run)
                if calendar.url:
                    tasks.start_soon(self._sync.run, calendar.url)
                await self._wait_for_clock()
                while True:
                    if not SYSTEM.is_set():
                        await self._wait_for_clock()
                    now = link.wall()
                    has_jumped = self._has_jumped()
                    await self._expand(now.replace(hour=0, minute=0, second=0, microsecond=0))
                    self._update_alarms(now)
                    await tree.wait(await self._publish(now, has_jumped))

    async def _wait_for_clock(self) -> None:
        """Wait for the time server, for a set clock, and for up to an hour while that is behind the last write."""
        while SYSTEM.is_set() and SYSTEM.awaits_server():
            self._report_wait(AWAITS_SERVER)
            await SYSTEM.wait(anyio.Event(), LOOK_S)
        top = self._calendar.dest
        give_up = SYSTEM.steady() + TRUST_AFTER_S
        times = [one.time for path, one in self._tree.entries.items() if path.is_below(top)]
        while not SYSTEM.is_set() or (times and self._link.wall() + BEHIND < max(times) and SYSTEM.steady() < give_up):
            reason = "the clock is behind the calendar's last change" if SYSTEM.is_set() else SYSTEM.doubt()
            self._report_wait(reason)
            await SYSTEM.wait(anyio.Event(), BEHIND.total_seconds() / 4)
        self._clock.take_step()

    def _report_wait(self, reason: str | None) -> None:
        """Warn of the wait. Until they are worked out again, the values are those of some earlier time."""
        message = f"{reason}, so the calendar waits"
        self._link.failed(self._clock_part, CLOCK, message, Severity.WARNING)
        self._link.reporter.doubt(self._link.path, Quality.UNKNOWN, message)

    def _has_jumped(self) -> bool:
        """Return whether the clock has been stepped since the last call, to a time that may be wrong."""
        step = self._clock.take_step()
        if SYSTEM.doubt() is None:
            self._before_step, self._held = {}, {}
            return False
        if step is None:
            return False
        self._before_step = {uid: (self._sources[uid], one) for uid, one in self._current.items()} | self._before_step
        was_without_power = step.is_first_setting and self._has_run_before
        return not was_without_power

    def _reason(self, path: Path) -> str | None:
        matches = [match for match in self._calendar.matches if match.dest == path]
        running = self._tree.value(self._calendar.at("now"))
        for summary in running if isinstance(running, list) else ():
            if any(match.matches([summary]) for match in matches):
                return f"the event {summary!r} is running"
        return f"no event that matches {matches[0].pattern!r} is running" if matches else None

    async def _provides(self, dest: Path) -> bool:
        """Return False for a point of another agent, which the calendar only commands."""
        try:
            while (targets := await self._link.command_paths([dest])) is None:
                pass  # the call has waited for a node
        except Failed:
            return False
        return targets[dest] == dest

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
        self._day = day
        self._sources = sources
        self._expansions = expansions
        self._current, problems = _within_limit(expansions)
        if problems:
            more = f" (and {len(problems) - 1} more)" if len(problems) > 1 else ""
            self._link.failed(self._part, "bad_event", f"skipped {problems[0]}{more}", Severity.WARNING)
        else:
            self._link.works(self._part)

    def _update_alarms(self, now: datetime) -> None:
        alarms = {}
        records = self._alarms.records
        acks: dict[str, datetime] = {}
        for uid, (text, expansion) in self._before_step.items():
            if self._sources.get(uid) == text:
                alarms.update(expansion.alarms)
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

    async def _publish(self, now: datetime, has_jumped: bool) -> datetime | None:
        """Write the events and values. Returns when they change next."""
        tree, calendar = self._tree, self._calendar
        events = {
            key: one for found in self._current.values() for key, one in found.events.items() if one.end > now - DAY
        }
        ordered: list[Event] = sorted(events.values(), key=lambda event: (event.start, event.summary, event.uid))
        running = [event.summary for event in ordered if event.state(now) == "running"]
        upcoming = next((event.value(now) for event in ordered if event.start > now), None)
        await self._write_matches(running, has_jumped)
        if self._held:
            message = f"{SYSTEM.doubt()}, so {', '.join(self._held)} is left as it is"
            self._link.failed(self._clock_part, CLOCK, message, Severity.WARNING)
        else:
            self._link.works(self._clock_part)
        writes = tree.replacing(calendar.at("event"), {key: event.value(now) for key, event in events.items()})
        writes |= tree.differing({calendar.at("now"): running, calendar.at("next"): upcoming})
        if writes:
            await tree.write(writes)
            await anyio.sleep(AFTER_WRITE_S)
        self._link.reporter.trust(self._link.path)
        return min((time for event in ordered for time in (event.start, event.end) if time > now), default=None)

    async def _write_matches(self, running: Sequence[str], has_jumped: bool) -> None:
        """Write a value only when the outcome changes, so that a manual override lasts, even across a restart."""
        tree, calendar = self._tree, self._calendar
        dests = {str(match.dest): match.dest for match in calendar.matches}
        for name, dest in dests.items():
            matches = [match for match in calendar.matches if match.dest == dest]
            values = [match.value for match in matches if match.matches(running)]
            is_running = bool(values)
            values += [match.otherwise for match in matches if match.otherwise is not ABSENT]
            memo = calendar.memo_of(dest)
            outcome = {"value": values[0]} if values else {}
            was_held = self._held.pop(name, None) == outcome
            is_harmless = is_running and tree.value(memo) == {"value": tree.value(dest)}  # nobody has set it by hand
            if tree.value(memo) != outcome and (was_held or (has_jumped and not is_harmless)):
                self._held[name] = outcome
                continue
            writes = tree.differing({memo: outcome})
            try:
                if values and tree.value(memo) != outcome:
                    if (targets := await self._link.command_paths([dest])) is None:
                        continue
                    writes[targets[dest]] = values[0]
                await tree.write(writes)
                self._link.works(matches[0].path)
            except Failed as error:
                self._link.failed(matches[0].path, error.code, error.message)
        obsolete = tree.children(calendar.at("match")).keys() - dests.keys()
        await tree.write({calendar.at("match", name): ABSENT for name in obsolete})


def _within_limit(expansions: Mapping[str, Expansion]) -> tuple[dict[str, Expansion], list[str]]:
    """The expansions to publish, and why others are skipped. The largest series give way first."""
    kept = {}
    total = 0
    problems = [one.problem for one in expansions.values() if one.problem]
    for size, uid in sorted((len(one.events) + len(one.alarms), uid) for uid, one in expansions.items()):
        total += size
        if total > MAX_OCCURRENCES:
            problems.append(f"{uid!r}: the calendar has more than {MAX_OCCURRENCES} events and alarms; reduce days")
        elif size:
            kept[uid] = expansions[uid]
    return kept, problems
