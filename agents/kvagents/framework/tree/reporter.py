"""Writes an agent's errors below ``@.errors``, its points below ``@.sources``, and its status.

The status lists under ``down`` the entries whose readings cannot be trusted, so that readers need not follow errors.

Bindings only change the reporter's state in memory, so they never wait for the node. :meth:`Reporter.run` writes what
has changed, in one batch. For example, a sensor stops answering, and its binding calls :meth:`Report.failed`. The
next batch has a new error record, and a status with the sensor's entry under ``down``. Further failures raise the
record's count. When the binding calls :meth:`Report.works`, the record is resolved and the entry leaves the list.

A loss is written at once. In a large building, good news may wait for more; see :mod:`kvagents.framework.tree.pace`.
"""

from __future__ import annotations

import logging
from collections.abc import Callable, Container, Mapping
from contextlib import suppress
from datetime import datetime, timedelta
from typing import Any, Final

import anyio

from kvagents.framework.tree.command_paths import CommandPaths
from kvagents.framework.tree.down_list import shortened
from kvagents.framework.tree.pace import News
from kvagents.framework.tree.reads import node_record, value_at, values_below
from kvagents.framework.tree.report import CONFIGURATION, SILENCE, STATUS_EVERY_S, Report
from kvagents.framework.tree.silence import overdue_by_device
from kvagents.framework.tree.source_writes import load_sources, source_writes
from kvagents.framework.tree.writer import write_all
from kvnode.client import ABSENT, Client, KvError, Reading, Refused
from kvnode.client.metering import METERED_REPORT_S, Metering
from kvnode.client.points import visible
from kvnode.core.path import Path
from kvnode.data.clock import SYSTEM, loop_time
from kvnode.data.errors import acknowledgement_of
from kvnode.data.subtrees import ABOUT, SOURCES
from kvnode.model.about import About
from kvnode.model.hosts import CLAIMS, run_of
from kvnode.model.quality import CARRIED_OVER, AgentStatus, Verdict, covering, down_value
from kvnode.model.sources import MATCHES, SILENT_S, STATUS, Computed, Quality, state_of

log = logging.getLogger(__name__)

RETRY_S: Final = 1.0
_KEPT_FACTS: Final = ("effects", MATCHES)
"""The fields of the earlier run's status that count until there is a plan. Nodes judge scenes by the effects."""


class Reporter(Report):
    """Keeps the records of one agent, `kind`/`name`, whose configuration is at `root`.

    A record is stored under ``@.errors.KIND.NAME``, at its subject's path relative to `root`. If all instances are
    active, `instance` names this one and its records go below that name.
    """

    def __init__(
        self,
        kv: Client,
        kind: str,
        name: str,
        root: Path,
        *,
        wall: Callable[[], datetime],
        instance: str | None = None,
    ) -> None:
        super().__init__(Path((kind, name) if instance is None else (kind, name, instance)), root, wall)
        self._kv = kv
        self._status_path = STATUS / self.agent
        self.metering: Final = Metering()
        self._every_s = STATUS_EVERY_S
        self._since = wall()
        self._reported: dict[str, Any] | None = None
        """The last status that was written, without its time."""
        self._stepped_s = SYSTEM.stepped()
        self.still_set: Container[Path] = ()
        """The paths that the bindings write. Such a value stays when it is no longer computed."""
        self.command_paths = CommandPaths()
        """Those of all agents, as :meth:`load` has found them."""
        self.on_declared: Callable[[], None] = lambda: None
        """Called when declarations have been written."""
        self.last_words: dict[Path, Any] = {}
        """Values to write when the agent says goodbye."""
        self.last_events: Final[list[tuple[Path, Any, str | None]]] = []
        """Events to send before those values, with their authors."""
        self.last_seen_running: datetime | None = None
        """The time of the earlier run's last status, unless that run has stopped in order."""
        self.last_seen: datetime | None = None
        """The time of that status in any case."""
        self.has_node_restarted = False
        """True if the node that took that status has started again since."""

    async def load(self, *, has_taken_over: bool = False) -> None:
        """Load the records and sources of an earlier run. Raises KvError."""
        for owner in self._errors.owners() - {CONFIGURATION}:
            self.disown(owner)
        async with self._kv.tree(self.book.top) as rows:
            async for row in rows:
                self.book.adopt(row.path, row.value)
        await self._choose_interval()
        self.command_paths = await load_sources(self._kv, self.book.subsystem, self.points)
        for source in self.points.sources.values():
            if isinstance(source, Computed):
                reason = CARRIED_OVER if has_taken_over else f"the agent {source.agent} is starting"
                self.doubt(source.config, Quality.UNKNOWN, reason)
        status = await visible(self._kv, self._status_path)
        state = None if status is None else state_of(status.value, self._wall())
        if status is not None and isinstance(status.value, dict):
            self.tell_facts({key: status.value.get(key) for key in _KEPT_FACTS})
        self._earlier_status = None if status is None else AgentStatus.from_value(status.value)
        self.last_seen = None if status is None else status.time
        self.last_seen_running = self.last_seen if state != "stopped" else None
        if state == "lost":
            self._since = self._wall()  # as after a start, the old readings need confirming
        self._held_back = {}
        claim = await visible(self._kv, CLAIMS / self.agent)
        self.has_node_restarted = status is not None and await self._has_its_node_restarted(status)
        if self.has_node_restarted:
            has_taken_over = False  # the instance before this one has never got to work since then
        self.liveness.begin(claim, status, self._wall(), has_taken_over=has_taken_over)

    async def _choose_interval(self) -> None:
        await self.metering.refresh(self._kv)
        self._every_s = METERED_REPORT_S if self.metering.covers(self._status_path) else STATUS_EVERY_S

    async def _has_its_node_restarted(self, write: Reading) -> bool:
        """Compare a write with its node's record, which is the first write of each run."""
        record = await node_record(self._kv, write.node)
        return record is not None and run_of(record.dot) != run_of(write.dot)

    async def run(self) -> None:
        """Write until cancelled."""
        check_at = loop_time() + self._every_s
        while True:
            if loop_time() >= check_at:
                self.close_leftovers()
                await self._report_silence()
                for path, outage in list(self._outages.duplicates.items()):  # their owner may be gone
                    self.offline(path, *outage)
                with suppress(KvError):
                    await self._choose_interval()
                await self.restate()
                check_at = loop_time() + self._every_s
            self._pace.clear()
            self._filled.clear()
            if not await self._write():
                await anyio.sleep(RETRY_S)
                continue
            if self._are_points_due:
                continue
            with suppress(KvError):
                if await self._empty.look_up(self._kv):
                    continue
            await self._until_due()

    async def _until_due(self) -> None:
        """Wait until the news or the heartbeat must be written."""
        written_at = SYSTEM.steady()
        stepped_s = SYSTEM.stepped()
        # After a step of the clock, the last status looks old, and the agent's points look lost.
        while SYSTEM.stepped() == stepped_s and not self._has_unmarked_value():
            left_s = written_at + min(self._pace.pause_s, self._every_s) - SYSTEM.steady()
            if left_s <= 0:
                return
            self._pace.noted.clear()
            await SYSTEM.wait(self._pace.noted, left_s, prompt=bool(self.points.sources))
            if not self._pace.noted.is_set():
                return

    def _has_unmarked_value(self) -> bool:
        """Return True if a point has got a first value that cannot be trusted. While it was empty, it had no row."""
        sources = self.points.sources
        entries = [sources[point].config for point in self._filled if point in sources]
        self._filled.clear()
        return any(map(self.cause_at, entries))

    async def restate(self) -> None:
        """Write the status, and the records that another instance has changed during a partition."""
        with suppress(KvError):
            self.book.compare(await values_below(self._kv, self.book.top))
        self._pace.note(News.URGENT)

    async def _report_silence(self) -> None:
        """Open an error for each device, or lone point, whose readings are overdue for no known reason."""
        await self._excuse_targets()
        sources = self.points.sources
        for point in list(self._heard_at):
            if point not in sources or sources[point].stale_after_s is None:
                del self._heard_at[point]
        reported = {record.path for record in self.book.open()}
        for points in overdue_by_device(self._heard_at, sources, self._causes(), loop_time()).values():
            places = [sources[point].config / (SILENCE,) for point in points]
            if reported.isdisjoint(places):
                limit_s = sources[points[0]].stale_after_s
                self.failed(places[0], "silent", f"no reading of {points[0]} for more than {limit_s:g} s")

    async def _excuse_targets(self) -> None:
        """Count an overdue point as heard if it was declared as a sensor, but its owner has corrected that."""
        for point, heard_at in list(self._heard_at.items()):
            source = self.points.sources.get(point)
            if source is None or source.stale_after_s != SILENT_S or loop_time() - heard_at <= SILENT_S:
                continue
            with suppress(KvError):
                about = About.from_value(await value_at(self._kv, ABOUT / point))
                if source.corrected_by(about).stale_after_s is None:
                    self.heard(point, source.config)

    async def farewell(self, kv: Client) -> None:
        """Mark the agent as stopped and flush pending reports. Raises KvError."""
        while self.last_events:
            path, value, author = self.last_events.pop(0)
            try:
                await kv.send(path, value, author=author)
            except Refused as error:
                log.warning("the node refuses a last event: %s", error, extra={"path": str(path)})
        await self._write_all(kv, self.book.take_changed(), "stopped", self.last_words)

    async def _write(self) -> bool:
        """Write pending changes and return whether that succeeded. Failed writes are kept for the next attempt."""
        changed = self.book.take_changed()
        try:
            await self._write_all(self._kv, changed, "running")
        except KvError as error:
            self.book.not_written(changed)
            log.debug("cannot report: %s", error)
            return False
        except BaseException:
            self.book.not_written(changed)
            raise
        return True

    async def _write_all(
        self,
        kv: Client,
        records: Mapping[Path, dict[str, Any] | None],
        state: str,
        values: Mapping[Path, Any] | None = None,
    ) -> None:
        """Write `values`, records, sources and status, together as far as they fit into one write."""
        writes: dict[Path, Any] = dict(values or {})
        for path, value in records.items():
            place = self.book.place(path)
            writes[place] = ABSENT if value is None else value
            if value is None:
                writes[acknowledgement_of(place)] = ABSENT
        changed = self.points.take_changed()
        try:
            status = self._status(state)  # before any wait, or it might omit a lost point that the tree still declares
            agent = self.book.subsystem
            writes |= await source_writes(kv, agent, changed, self._wall(), self.still_set, self.points.commanded)
            writes[self._status_path] = status
            report = {**status, "seen": None}
            is_only_a_heartbeat = len(writes) == 1 and report == self._reported
            self._reported = None  # unknown if the write fails
            refusals = await write_all(kv, writes, lazy=is_only_a_heartbeat)
            self._reported = report
        except BaseException:
            self.points.not_written(changed)
            raise
        self._on_refusals(refusals)
        if changed:
            self.points.unwritten.difference_update(changed)
            self.on_declared()

    def _on_refusals(self, refusals: Mapping[Path, KvError]) -> None:
        for path, error in refusals.items():
            point = Path(path[len(SOURCES) :]) if path.is_below(SOURCES) else None
            if point is not None and point not in self.points.sources:  # kv apply removes both the point and its grant
                log.info("cannot withdraw a removed point without its grant", extra={"path": str(point)})
                continue
            # A new point's right is signed a moment after its entry. If it stays away, that opens an error.
            is_awaited = point is not None and error.code == "denied"
            level = logging.DEBUG if is_awaited else logging.WARNING
            log.log(level, "the node refuses a report: %s", error, extra={"path": str(path)})
            if point is not None:
                self.points.refused(point)

    def _down(self, down: Mapping[Path, Verdict]) -> dict[Path, Verdict]:
        """The topmost entries that points depend on and that do not work."""
        topmost = {
            path: verdict
            for path, verdict in down.items()
            if self.points.depends_on(path) and covering(down, path.parent) is None
        }
        return shortened(topmost, self._root, self.points, self._empty.entries(self.points.sources))

    def _status(self, state: str) -> dict[str, Any]:
        stepped_s = SYSTEM.stepped()
        self.liveness.shift(timedelta(seconds=stepped_s - self._stepped_s))
        self._stepped_s = stepped_s
        causes = self._causes()
        down = self._down(causes)
        remembered = self.liveness.rows(self.points, down, self._wall())
        self._pace.entries = len(causes) + self.liveness.listed
        return {
            "agent": self.book.subsystem,
            "state": state,
            "since": self._since,
            "seen": self._wall(),
            "every": self._every_s,
            "errors": len(self.book.open()),
            "down": down_value(down),
            **({"remembered": [row.value() for row in remembered]} if remembered else {}),
            **self.facts,
        }
