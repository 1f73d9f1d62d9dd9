"""Writes an agent's errors below ``@.errors``, its points below ``@.sources``, and its status.

The status lists under ``down`` the entries whose readings cannot be trusted, so that readers need not follow errors.

Bindings only change the reporter's state in memory, so they never wait for the node. :meth:`Reporter.run` writes what
has changed, in one batch. For example, a sensor stops answering, and its binding calls :meth:`Reporter.failed`. The
next batch has a new error record, and a status with the sensor's entry under ``down``. Further failures raise the
record's count. When the binding calls :meth:`Reporter.works`, the record is resolved and the entry leaves the list.

Only the owner that has opened an error closes it; see :mod:`kvagents.framework.tree.open_errors`. A record whose owner
has ended, such as one of an earlier run, passes to the next owner that reports on its entry.
"""

from __future__ import annotations

import logging
import re
import shlex
from collections.abc import Callable, Container, Hashable, Iterable, Mapping
from contextlib import suppress
from datetime import datetime, timedelta
from typing import Any, Final

import anyio

from kvagents.framework.planning.config import Config, Problem
from kvagents.framework.supervision.retry import OUT_OF_REACH
from kvagents.framework.supervision.supervise import BINDING, Watcher
from kvagents.framework.tree.declarations import Declarations, is_below_any
from kvagents.framework.tree.down_list import EmptyPoints, shortened
from kvagents.framework.tree.liveness import Liveness
from kvagents.framework.tree.open_errors import OpenError, OpenErrors
from kvagents.framework.tree.outages import Outage, Outages
from kvagents.framework.tree.reads import values_below
from kvagents.framework.tree.silence import overdue_by_device
from kvagents.framework.tree.source_writes import load_sources, source_writes
from kvagents.framework.tree.writer import write_all
from kvnode.client import ABSENT, Client, KvError, Refused
from kvnode.client.points import visible
from kvnode.core.path import Path
from kvnode.data.clock import CLOCK, SYSTEM, loop_time
from kvnode.data.errors import ErrorBook, Severity, acknowledgement_of
from kvnode.model.hosts import CLAIMS
from kvnode.model.quality import AWAITED, CARRIED_OVER, NOT_AVAILABLE, Verdict, covering, down_of, down_value, is_loss
from kvnode.model.sources import SOURCES, STATUS, Computed, Quality, Source, state_of

log = logging.getLogger(__name__)

STATUS_EVERY_S: Final = 60.0
"""The status entry is written at least this often; an older one means that the agent is gone."""
RETRY_S: Final = 1.0
CARRY_OVER_S: Final = 90.0
"""Zigbee2MQTT repeats its states 30 s after a question, and may miss the first one after a takeover."""
COMMAND: Final = "command"
"""Failures of commands are recorded at this name below an entry, so that they stay apart from its readings."""
SILENCE: Final = "silence"
"""The same for a device whose readings are overdue."""
_CONFIGURATION: Final = "configuration"
"""The owner of the errors that planning finds."""
_DENIED: Final = re.compile(r"you may not (read|write) (?!all of |anything here|this$)(.+)$")


class Reporter(Watcher):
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
        self._kv = kv
        self.agent: Final = Path((kind, name) if instance is None else (kind, name, instance))
        self._status_path = STATUS / self.agent
        self._root: Final = root
        self._wall = wall
        self._wake = anyio.Event()
        self._since = wall()
        self._reported: dict[str, Any] | None = None
        """The last status that was written, without its time."""
        self._problems: dict[Path, Problem] = {}
        self.book = ErrorBook(self.agent, root)
        self._errors: Final = OpenErrors()
        self._failed_in_attempt: Final[set[Path]] = set()
        """The entries that their binding has found faulty or unavailable since its last start."""
        self.points: Final = Declarations()
        self._unavailable: Final[dict[Path, Verdict]] = {}
        self._outages: Final = Outages()
        self._empty: Final = EmptyPoints()
        self._doubts: Final[dict[tuple[Path, str], Verdict]] = {}
        self._carries_over = False
        self._routes: Final[dict[Path, Path]] = {}
        self.liveness: Final = Liveness(root, self._routes)
        self._stepped_s = SYSTEM.stepped()
        self._heard_at: Final[dict[Path, float]] = {}
        """The time of the last reading of each point that can go stale."""
        self._held_back: dict[Path, tuple[str, str]] | None = {}
        """Errors of inputs that wait until other agents have had time to start. None after that."""
        self._has_worked: Final[set[Path]] = set()
        self.grants: Final = root / "missing-grants"
        """The path of the record that lists missing grants. It outlives changes to the bindings."""
        self.clock: Final = root / CLOCK
        """The same for the record that says what waits for the clock."""
        self.harmless_codes: Container[str] = ()
        """The codes of errors that leave the values of their entry as good as they were."""
        self.still_set: Container[Path] = ()
        """The paths that the bindings write. Such a value stays when it is no longer computed."""
        self.grantee = ""
        """The user or group that holds the agent's grants; empty without a login."""
        self.last_words: dict[Path, Any] = {}
        """Values to write when the agent says goodbye."""
        self.last_events: Final[list[tuple[Path, Any, str | None]]] = []
        """Events to send before those values, with their authors."""
        self.facts: Mapping[str, Any] = {}
        """Extra fields of the status entry."""
        self.last_seen_running: datetime | None = None
        """The time of the earlier run's last status, unless that run has stopped in order."""
        self.last_seen: datetime | None = None
        """The time of that status in any case."""

    # -- errors, and the quality of readings -------------------------------------------------------------------

    def failed(
        self, path: Path, code: str, message: str, severity: Severity = Severity.ERROR, *, owner: Hashable = BINDING
    ) -> None:
        """Count a failure, and log it if it is new. The count of a long outage is written with the next status."""
        if self.grantee and (denied := _DENIED.search(message)):
            message += f"; to allow it: kv grant {shlex.join([self.grantee, *denied.groups()])}"
        if is_loss(code, severity):
            self.liveness.lost(path)
        if owner == BINDING:
            self._failed_in_attempt.add(path)
        error = OpenError(code, message, severity)
        shown = self._errors.gravest(path)
        self._errors.open(path, owner, error)
        gravest = self._errors.gravest(path) or error
        if gravest is error or gravest != shown:
            self._record(path, gravest)
        if path not in self.book:  # the book is full
            self._forget(path)

    def _record(self, path: Path, error: OpenError) -> None:
        code, message, severity = error
        now = self._wall()
        if self.book.fail(path, code, message, now, severity):
            log.warning("%s", message, extra={"path": str(path), "code": code})
        elif code in OUT_OF_REACH and (now - self.book[path].opened).total_seconds() > STATUS_EVERY_S:
            return
        self._wake.set()

    def lacks(self, path: Path, code: str, message: str) -> None:
        """Like :meth:`failed`, for an input that another agent provides. See :meth:`hold_back`."""
        if self._held_back is None or path in self._has_worked:
            self.failed(path, code, message)
        else:
            self._held_back[path] = code, message
            self._failed_in_attempt.add(path)

    async def hold_back(self, seconds: float) -> None:
        """Wait for agents that started at the same time as this one, then report the inputs that are still lacking."""
        await anyio.sleep(seconds)
        held_back = self._held_back or {}
        self._held_back = None
        self._has_worked.clear()
        if self.liveness.end_start():
            self._wake.set()
        for path, (code, message) in held_back.items():
            self.failed(path, code, message)

    def unavailable(self, path: Path) -> None:
        """Mark the readings of an entry as faulty until it works again, without an error: the device has none."""
        if path not in self._unavailable or path in self._outages.duplicates:
            self.works(path)
            self._unavailable[path] = Verdict(Quality.FAULT, NOT_AVAILABLE, self._wall())
            self._wake.set()
        self.resolve(path, BINDING)
        self._failed_in_attempt.add(path)

    def offline(self, path: Path, code: str, message: str, cause: object) -> None:
        """Like :meth:`failed`, unless another entry has an error for the same cause. The readings are lost anyway."""
        outage = Outage(code, message, cause)
        owner = self._outages.owner(outage, self.book)
        if owner is None or owner == path:
            if path in self._outages.duplicates or self._outages.owns_another(path, cause):
                self.works(path)  # an acknowledgement of the former cause must not cover this one
            self._outages.set_owner(path, cause)
            self.failed(path, code, message)
        elif self._outages.duplicates.get(path) != outage:
            self.works(path)
            self.liveness.lost(path)
            self._outages.duplicates[path] = outage
            self._unavailable[path] = down_of([self.book[owner]])[owner]
            self._wake.set()
        self._failed_in_attempt.add(path)

    def doubt(self, entry: Path, quality: Quality, reason: str, *, topic: str = "") -> None:
        """Give an entry's readings this quality until :meth:`trust` with that `topic`, unless an error says more."""
        verdict = Verdict(quality, reason)
        if self._doubts.get((entry, topic)) != verdict:
            self._doubts[entry, topic] = verdict
            self._wake.set()

    def trust(self, entry: Path, *, topic: str = "") -> None:
        """End a :meth:`doubt`."""
        if self._doubts.pop((entry, topic), None) is not None:
            self._wake.set()

    async def carry_over(self) -> None:
        """After a takeover, let readers go on with the last values of the devices that have yet to answer."""
        self._carries_over = True
        try:
            await anyio.sleep(CARRY_OVER_S)
        finally:
            self._carries_over = False
            self._wake.set()

    def routed(self, entry: Path, through: Path | None) -> None:
        """Note that the readings of an entry come through another one, such as a bridge, and are lost with it."""
        if through is None:
            self._routes.pop(entry, None)
        else:
            self._routes[entry] = through

    def may_stay_empty(self, point: Path) -> None:
        """Rate a point as ``missing`` until its first value, even if its device says that it has none.

        This is for devices that announce many settings and never read them. Call :meth:`filled` for each value.
        """
        self._empty.track(point)
        self._wake.set()

    def filled(self, point: Path) -> None:
        """Note that a value is being written to a point."""
        if point in self._empty:
            self._wake.set()
        self._empty.filled(point)

    def expects(self, point: Path) -> None:
        """Report the silence of a point's device unless :meth:`heard` is called before the value goes stale."""
        self._heard_at[point] = loop_time()

    def heard(self, point: Path, entry: Path) -> None:
        """Note a reading of a point that is configured at `entry`."""
        self._heard_at[point] = loop_time()
        silence = (*entry, SILENCE)
        if silence in self.book:
            self.works(Path(silence))

    def reported(self, entry: Path, losses: int) -> None:
        """Note that a live reading is in the tree. See :meth:`Liveness.heard`."""
        if self.liveness.heard(entry, losses):
            self._wake.set()

    def remembers(self, entry: Path) -> None:
        """Call the readings of an entry remembered until the next report, although nothing has failed here."""
        if not self.liveness.is_remembered(entry):
            self.liveness.lost(entry)
            self._wake.set()

    def works(self, path: Path, *, owner: Hashable = BINDING) -> None:
        """Close the owner's error at `path`, if any. Withdraw the points below it that were not declared again."""
        self.points.settle(path)
        if self.points.has_changed:
            self._wake.set()
        if owner == BINDING:
            self._end_outage(path)
        if path in self.book:
            self.resolve(path, owner)
            self._resolve_if_unowned(path)

    def _end_outage(self, path: Path) -> None:
        """Forget the troubles of a binding's entry that have no record."""
        self._failed_in_attempt.discard(path)
        self._outages.forget(path)
        if self._unavailable.pop(path, None) is not None:
            self._wake.set()
        if self._held_back is not None:
            self._held_back.pop(path, None)
            self._has_worked.add(path)

    def resolve(self, path: Path, owner: Hashable) -> None:
        """Close an owner's error. If another owner has one at `path`, the record stays open and shows that."""
        if self._close(path, owner):
            self._resolve_if_unowned(path)

    def disown(self, owner: Hashable) -> None:
        """Leave the records of an owner that has ended to the next one that reports on their entries."""
        for path in self._errors.paths_of(owner):
            self._close(path, owner)

    def _close(self, path: Path, owner: Hashable) -> bool:
        """Remove an owner's error, and show the one that it has hidden. Return False if the owner has none."""
        shown = self._errors.gravest(path)
        if not self._errors.close(path, owner):
            return False
        remaining = self._errors.gravest(path)
        if remaining is not None and remaining != shown:
            self._record(path, remaining)
        return True

    def _resolve_if_unowned(self, path: Path) -> None:
        is_unowned = self.book[path].is_open and self._errors.gravest(path) is None
        if is_unowned:
            self.book.works(path, self._wall())
            log.info("works again", extra={"path": str(path)})
            self._wake.set()

    def started(self, path: Path, owner: Hashable) -> None:
        """Note that a new attempt begins."""
        if owner == BINDING:
            self._failed_in_attempt.discard(path)

    def stayed_up(self, path: Path, owner: Hashable) -> None:
        """Close the error of an earlier attempt, unless the present one has reported trouble itself."""
        if owner != BINDING or path not in self._failed_in_attempt:
            self.works(path, owner=owner)

    def dropped(self, path: Path) -> None:
        """Remove the record of `path`."""
        if path not in (self.grants, self.clock):
            self.book.drop(path)
            self._forget(path)
            self._wake.set()

    def _forget(self, path: Path) -> None:
        self._errors.drop(path)
        self._failed_in_attempt.discard(path)

    # -- rights, configuration and points ----------------------------------------------------------------------

    def rights_changed(self, grantee: str) -> None:
        """Write again the sources that the node refused."""
        self.grantee = grantee
        self.points.retry_refused()
        self._empty.retry_refused()
        self._wake.set()

    def connection_changed(self, is_up: bool) -> None:
        """Write the status through a new connection. One from a host that is down would read as lost."""
        if is_up:
            self._wake.set()

    def fed_paths(self) -> set[Path]:
        """The paths that the agent must be allowed to write in order to publish its sources."""
        sources = self.points.sources
        return {*sources, *(source.set for source in sources.values() if source.set is not None)}

    def tell_problems(self, problems: Iterable[Problem], config: Config) -> None:
        """Report configuration problems, and resolve those that were fixed.

        There is one record per path, so an entry's next problem is reported only after its first is fixed.
        """
        current: dict[Path, Problem] = {}
        for problem in sorted(problems, key=lambda problem: problem.is_warning):
            current.setdefault(problem.path, problem)
        for path, problem in current.items():
            if self._problems.get(path) != problem:
                self.failed(path, problem.code, str(problem), owner=_CONFIGURATION)
        fixed = self._problems.keys() - current.keys()
        self._problems = current
        for path in fixed:
            if path in config:
                self.works(path, owner=_CONFIGURATION)
            else:
                self.dropped(path)

    def keep_only(self, place: Path, parts: Iterable[Path]) -> None:
        """Remove the records below `place`, except those for its `parts` or its configuration."""
        kept = {place, *parts, *self._problems}
        for path in self.book.paths():
            is_kept = path in kept or (path[-1] in (COMMAND, SILENCE) and path[:-1] in kept)
            if path.is_below(place) and not is_kept:
                if self.book[path].is_open:
                    self.points.settle(path)  # without its error, the point of a lost device would be fresh again
                self.dropped(path)

    def keep_below(self, bindings: Iterable[Path], config: Config, connections: Container[Path] = ()) -> None:
        """Remove records that belong to no binding or connection. Configuration records stay, even resolved ones."""
        tops = set(bindings)
        for path in self.book.paths():
            is_mended = path in config and self.book[path].resolved is not None
            is_about_config = is_mended or path in self._problems
            is_in_use = path in connections or is_below_any(path, tops)
            if not is_about_config and not is_in_use:
                self.dropped(path)
        self._outages.keep_below(tops)
        self.liveness.keep_below(tops, connections)
        for by_entry in (self._unavailable, self._routes, self._held_back or {}):
            removed = [path for path in by_entry if not is_below_any(path, tops)]
            for path in removed:
                del by_entry[path]
                self._failed_in_attempt.discard(path)

    def declare(self, bindings: Mapping[Path, Mapping[Path, Source]]) -> None:
        """Set the planned points of all bindings. Call :meth:`tell_problems` first."""
        broken = {path for path, problem in self._problems.items() if problem.code != "not_configured"}
        self.points.plan(bindings, broken)
        self._wake.set()

    def activate(self, binding: Path, *, is_new: bool) -> None:
        """Declare the planned points of a binding. One that `is_new` has to discover its other points again."""
        if is_new:
            self.points.doubt(binding)
        self.points.activate(binding)
        if self.points.has_changed:
            self._wake.set()

    def discover(self, dest: Path, source: Source) -> None:
        """Declare a point that the plan does not have."""
        self.points.discover(dest, source)
        if self.points.has_changed:
            self._wake.set()

    def cause_at(self, entry: Path) -> Verdict | None:
        """Return the reason why the readings of an entry cannot be trusted, if there is one."""
        return covering(self._causes(), entry)

    def tell_facts(self, facts: Mapping[str, Any]) -> None:
        """Add fields to the status entry, and schedule a write if they changed. None removes a field."""
        merged = {key: value for key, value in {**self.facts, **facts}.items() if value is not None}
        if merged != self.facts:
            self.facts = merged
            self._wake.set()

    # -- reading and writing the tree --------------------------------------------------------------------------

    async def load(self, *, has_taken_over: bool = False) -> None:
        """Load the records and sources of an earlier run. Raises KvError."""
        for owner in self._errors.owners() - {_CONFIGURATION}:
            self.disown(owner)
        async with self._kv.tree(self.book.top) as rows:
            async for row in rows:
                self.book.adopt(row.path, row.value)
        await load_sources(self._kv, self.book.subsystem, self.points)
        for source in self.points.sources.values():
            if isinstance(source, Computed):
                reason = CARRIED_OVER if has_taken_over else f"the agent {source.agent} is starting"
                self.doubt(source.config, Quality.UNKNOWN, reason)
        status = await visible(self._kv, self._status_path)
        state = None if status is None else state_of(status.value, self._wall())
        self.last_seen = None if status is None else status.time
        self.last_seen_running = self.last_seen if state != "stopped" else None
        if state == "lost":
            self._since = self._wall()  # as after a start, the old readings need confirming
        self._held_back = {}
        claim = await visible(self._kv, CLAIMS / self.agent)
        self.liveness.begin(claim, status, self._wall(), has_taken_over=has_taken_over)

    async def run(self) -> None:
        """Write until cancelled."""
        check_at = loop_time() + STATUS_EVERY_S
        while True:
            if loop_time() >= check_at:
                self._report_silence()
                for path, outage in list(self._outages.duplicates.items()):  # their owner may be gone
                    self.offline(path, *outage)
                await self.restate()
                check_at = loop_time() + STATUS_EVERY_S
            self._wake = anyio.Event()
            if not await self._write():
                await anyio.sleep(RETRY_S)
                continue
            if self.points.has_changed:
                continue
            with suppress(KvError):
                if await self._empty.look_up(self._kv):
                    continue
            # After a step of the clock, the last status looks old, and the agent's points look lost.
            await SYSTEM.wait(self._wake, STATUS_EVERY_S, prompt=bool(self.points.sources))

    async def restate(self) -> None:
        """Write the status, and the records that another instance has changed during a partition."""
        with suppress(KvError):
            self.book.compare(await values_below(self._kv, self.book.top))
        self._wake.set()

    def _report_silence(self) -> None:
        """Open an error for each device, or lone point, whose readings are overdue for no known reason."""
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
            writes |= await source_writes(kv, self.book.subsystem, changed, self._wall(), self.still_set)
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

    def _on_refusals(self, refusals: Mapping[Path, KvError]) -> None:
        for path, error in refusals.items():
            point = Path(path[len(SOURCES) :]) if path.is_below(SOURCES) else None
            if point is not None and point not in self.points.sources:  # kv apply removes both the point and its grant
                log.info("cannot withdraw a removed point without its grant", extra={"path": str(point)})
                continue
            log.warning("the node refuses a report: %s", error, extra={"path": str(path)})
            if point is not None:
                self.points.refused(point)

    def _causes(self) -> dict[Path, Verdict]:
        doubts = {entry: verdict for (entry, _), verdict in self._doubts.items()}
        errors = (record for record in self.book.open() if record.code not in self.harmless_codes)
        causes = doubts | self._unavailable | down_of(errors)
        if self._carries_over:
            awaited = [entry for entry, cause in causes.items() if cause.reason == AWAITED]
            causes |= dict.fromkeys(awaited, Verdict(Quality.UNKNOWN, CARRIED_OVER))
        return causes | {entry: causes[through] for entry, through in self._routes.items() if through in causes}

    def _down(self) -> dict[Path, Verdict]:
        """The topmost entries that points depend on and that do not work."""
        down = self._causes()
        sources = self.points.sources
        topmost = {
            path: verdict
            for path, verdict in down.items()
            if self.points.depends_on(path) and covering(down, path.parent) is None
        }
        entries = (source.config for source in sources.values())
        return shortened(topmost, self._root, entries, self._empty.entries(sources))

    def _status(self, state: str) -> dict[str, Any]:
        stepped_s = SYSTEM.stepped()
        self.liveness.shift(timedelta(seconds=stepped_s - self._stepped_s))
        self._stepped_s = stepped_s
        down = self._down()
        remembered = self.liveness.rows(self.points.sources.values(), down, self._wall())
        return {
            "agent": self.book.subsystem,
            "state": state,
            "since": self._since,
            "seen": self._wall(),
            "every": STATUS_EVERY_S,
            "errors": len(self.book.open()),
            "down": down_value(down),
            **({"remembered": [row.value() for row in remembered]} if remembered else {}),
            **self.facts,
        }
