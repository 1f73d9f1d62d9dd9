"""Raises alarms for any agent::

    alarms = Alarms(link, base, read_steps(attributes))
    tasks.start_soon(alarms.run)
    alarms.update({"leak": Alarm("Water in the cellar", since)})

All state is in the tree. The agent writes ``BASE.alarm.KEY`` and people write ``BASE.ack.KEY``, so they never conflict.
Outputs are written under an author that names BASE. That is how an instance recognizes a siren left on by its
predecessor, or by the other side of a partition.
"""

from __future__ import annotations

import zlib
from collections.abc import Callable, Mapping, Sequence
from datetime import datetime, timedelta
from typing import Any, Final

import anyio

from kvagents.framework.errors import Failed, shown
from kvagents.framework.link import WRITE_TIMEOUT_S, Link
from kvagents.framework.toolbox.mirror import SubtreeMirror
from kvagents.framework.toolbox.steps import GRACE, Ack, Alarm, AlarmStep, Record, advance
from kvnode.client import ABSENT, KvError
from kvnode.core.path import Path
from kvnode.data.clock import CLOCK, SYSTEM
from kvnode.data.errors import Severity
from kvnode.data.text.times import rfc3339

ALL: Final = "all"
"""A write to ``BASE.ack.all`` acknowledges everything that is due by then."""
KEEP: Final = timedelta(days=7)
"""How long an acknowledgement without an alarm is kept."""
_AUTHOR: Final = "alarm/"


class Alarms:
    """The alarms below `base`. Errors are reported at `parts`; `changed` is called when `records` change."""

    def __init__(
        self, link: Link, base: Path, steps: Sequence[AlarmStep], changed: Callable[[], None] = lambda: None
    ) -> None:
        self._link = link
        self._steps = steps
        self._changed = changed
        self._records, self._acks = base / ("alarm",), base / ("ack",)
        self._author = f"{_AUTHOR}{str(base)[-30:]}/{zlib.crc32(base.key):08x}"
        self._tree = SubtreeMirror(link, self._author)
        self._alarms: Mapping[str, Alarm] | None = None
        self._missed: list[Record] | None = None
        self._targets: dict[Path, Path] = {}
        """The command path of each output that takes commands."""
        self._timed: dict[str, float] = {}
        """The alarms whose delays this run has begun, each with the sum of the clock's steps at that time."""
        self._doubted: set[str] = set()
        """The alarms that began to ring while the clock was in doubt."""
        self._deadline: datetime | None = None
        self.records: Mapping[str, Record] = {}
        self._missed_part, self._steps_part = link.path / ("alarm",), link.path / ("steps",)
        self._clock_part = link.path / ("alarm-clock",)
        self.parts = self._missed_part, self._steps_part, self._clock_part

    def update(self, alarms: Mapping[str, Alarm]) -> None:
        """Set all alarms, past and future. Any other is withdrawn. Each occurrence needs a key of its own."""
        if alarms != self._alarms:
            self._alarms = dict(alarms)
            self._tree.wake()

    async def run(self) -> None:
        """Run until cancelled. Nothing is written before the first :meth:`update`."""
        outputs = {path for step in self._steps for path in (step.set, step.state) if path}
        with self._tree as tree:
            for path in (self._records, self._acks, *outputs):
                tree.follow(path)
            try:
                while True:
                    await tree.wait(self._deadline)
                    await self._find_targets(outputs)
                    if self._alarms is not None:
                        await self._advance(self._alarms, self._link.wall())
            finally:
                if not self._link.is_configured:  # the new configuration may not know these outputs
                    with anyio.move_on_after(WRITE_TIMEOUT_S, shield=True):
                        await self._write_each(self._outputs({}, ()))

    async def _find_targets(self, followed: set[Path]) -> None:
        """Look up where the commands for each output go, and follow those paths too."""
        for path in {step.set for step in self._steps if step.set}:
            try:
                self._targets |= await self._link.command_paths([path]) or {}
            except Failed as error:
                self._targets.pop(path, None)
                self._link.failed(self._steps_part, error.code, error.message)
        for path in set(self._targets.values()) - followed:
            followed.add(path)
            self._tree.follow(path)
        await self._tree.loaded()

    def _lacks_target(self) -> bool:
        return any(step.set and step.set not in self._targets for step in self._steps)

    def _ack(self, key: str, alarm: Alarm, now: datetime) -> Ack | None:
        every = self._tree.entries.get(self._acks / (ALL,))
        if every and Ack.from_value(every.value) == Ack() and alarm.due <= every.time <= now + GRACE:
            return Ack()
        return Ack.from_value(self._tree.value(self._acks / (key,)))

    def _has_followed(self, step: AlarmStep) -> bool:
        return step.state is None or bool(self._tree.value(step.state) == step.value)

    async def _advance(self, alarms: Mapping[str, Alarm], now: datetime) -> None:
        tree = self._tree
        stepped, doubt = SYSTEM.stepped(), timedelta(seconds=SYSTEM.doubt_s())
        records, taken, timed = {}, [], {}
        for key, alarm in alarms.items():
            old = self._stored(key, now, stepped)
            was_left_ringing = old is not None and old.state == "ringing" and key not in self._timed
            own_doubt = timedelta() if was_left_ringing else doubt  # time without power counts for a siren
            ack = self._ack(key, alarm, now)
            if new := advance(alarm, old, ack, self._steps, now, self._has_followed, doubt=own_doubt):
                records[key] = new
                if new.step > (old.step if old and old.due == new.due else 0):
                    taken.append((self._steps[new.step - 1], new))
                    timed[key] = stepped
                elif key in self._timed:
                    timed[key] = stepped
        ended = self._ended() if doubt else {}
        writes = tree.replacing(self._records, {key: record.value() for key, record in (ended | records).items()})
        for key in tree.children(self._acks).keys() - alarms.keys():
            if now - doubt - tree.entries[self._acks / (key,)].time > KEEP:
                writes[self._acks / (key,)] = ABSENT
        outputs = self._outputs(records, [step for step, _ in taken])
        try:
            if not await tree.write(writes | outputs):
                return
            if any(record.step == 1 for _, record in taken) and not self._lacks_target():
                self._link.works(self._steps_part)
        except Failed:  # one forbidden output must not stop the escalation
            if not await tree.write(writes):
                return
            await self._write_each(outputs)
        self._timed = timed
        self._doubted = {
            key for key in self._doubted | timed.keys() if doubt and key in records and records[key].due > now - doubt
        }
        self._wait_for(records, now if doubt else None)
        for step, record in taken:
            if step.send:
                await self._send(step.send, record)
        self._report([record for record in records.values() if record.state == "missed"])
        if records != self.records:
            self.records = records
            self._changed()

    def _stored(self, key: str, now: datetime, stepped: float) -> Record | None:
        """Return an alarm's record, corrected for steps of the clock. One that rang too early starts again."""
        record = Record.from_value(self._tree.value(self._records / (key,)))
        if record is None or (key in self._doubted and record.due > now):
            return None
        if key in self._timed:
            return record.shifted(timedelta(seconds=stepped - self._timed[key]))
        return record

    def _ended(self) -> dict[str, Record]:
        """The records of alarms that are over. They outlast a wrong date, or those alarms would ring again."""
        stored = {key: Record.from_value(value) for key, value in self._tree.children(self._records).items()}
        over = {key: one for key, one in stored.items() if one and one.state in ("acknowledged", "expired", "missed")}
        return {key: one for key, one in over.items() if key not in self._doubted}

    def _wait_for(self, records: Mapping[str, Record], doubted_now: datetime | None) -> None:
        """Set the next deadline. One that a doubted clock has passed waits for that clock."""
        deadlines = [record.deadline for record in records.values() if record.deadline]
        ahead = [deadline for deadline in deadlines if doubted_now is None or deadline > doubted_now - GRACE]
        self._deadline = min(ahead, default=None)
        if len(ahead) < len(deadlines):
            message = f"{SYSTEM.doubt()}, so alarms that it has skipped do not count as missed yet"
            self._link.failed(self._clock_part, CLOCK, message, Severity.WARNING)
        else:
            self._link.works(self._clock_part)

    def _outputs(self, records: Mapping[str, Record], taken: Sequence[AlarmStep]) -> dict[Path, Any]:
        """The writes that bring the outputs in line. A value that a person has set stays until the next step."""
        reached = max((record.step for record in records.values() if record.state == "ringing"), default=0)
        targets = self._targets
        active = {targets[step.set]: step.value for step in self._steps[:reached] if step.set in targets}
        wanted = {}
        for path, idle in {targets[step.set]: step.idle for step in self._steps if step.set in targets}.items():
            entry = self._tree.entries.get(path)
            if entry and entry.author == self._author:
                wanted[path] = active.get(path, idle)
            elif entry and entry.author.startswith(_AUTHOR) and entry.value == idle and path in active:
                wanted[path] = active[path]  # shared with other alarms, which have ended
        begun = {targets[step.set] for step in taken if step.set in targets}
        return self._tree.differing(wanted) | {path: active[path] for path in begun}

    async def _write_each(self, outputs: Mapping[Path, Any]) -> None:
        for path, value in outputs.items():
            try:
                await self._tree.write({path: value})
            except Failed as error:
                self._link.failed(self._steps_part, error.code, error.message)

    async def _send(self, path: Path, record: Record) -> None:
        try:
            with anyio.fail_after(WRITE_TIMEOUT_S):
                await self._link.kv.send(path, {"title": "Alarm", "message": record.summary, "priority": "urgent"})
        except (KvError, TimeoutError) as error:
            self._link.failed(self._steps_part, "not_sent", f"cannot send to {path}: {str(error) or 'no node'}")

    def _report(self, missed: list[Record]) -> None:
        if not missed:
            self._link.works(self._missed_part)
        elif missed != self._missed:
            last = max(missed, key=lambda record: record.due)
            more = f", and {len(missed) - 1} more" if len(missed) > 1 else ""
            message = f"missed the alarm {shown(last.summary)}, due at {rfc3339(last.due)}{more}"
            self._link.failed(self._missed_part, "missed", message, Severity.WARNING)
        self._missed = missed
