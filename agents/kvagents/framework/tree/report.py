"""Collects in memory what an agent has to report. The ``reporter`` writes it to the tree.

Only the owner that has opened an error closes it; see :mod:`kvagents.framework.tree.open_errors`. A record whose owner
has ended, such as one of an earlier run, passes to the next owner that reports on its entry. Where there may be no
such owner, the plan closes it if it is about the configuration, and :meth:`Report.close_leftovers` if it is not.
"""

from __future__ import annotations

import logging
import re
import shlex
from collections.abc import Callable, Container, Hashable, Iterable, Iterator, Mapping
from contextlib import contextmanager
from datetime import datetime
from typing import Any, Final

import anyio

from kvagents.framework.planning.config import Config, Problem
from kvagents.framework.supervision.retry import OUT_OF_REACH
from kvagents.framework.supervision.supervise import BINDING, Watcher
from kvagents.framework.tree.declarations import Declarations, is_below_any
from kvagents.framework.tree.down_list import EmptyPoints
from kvagents.framework.tree.liveness import Liveness
from kvagents.framework.tree.open_errors import OpenError, OpenErrors
from kvagents.framework.tree.outages import Outage, Outages
from kvagents.framework.tree.pace import News, Pace
from kvnode.core.path import Path
from kvnode.data.clock import CLOCK, loop_time
from kvnode.data.errors import ErrorBook, ErrorRecord, Severity
from kvnode.model.quality import AWAITED, CARRIED_OVER, DISABLED, NOT_AVAILABLE, AgentStatus, Verdict, down_of, is_loss
from kvnode.model.sources import Quality, Source

log = logging.getLogger(__name__)

STATUS_EVERY_S: Final = 60.0
"""The status entry is written at least this often; an older one means that the agent is gone."""
CARRY_OVER_S: Final = 90.0
"""Zigbee2MQTT repeats its states 30 s after a question, and may miss the first one after a takeover."""
COMMAND: Final = "command"
"""Failures of commands are recorded at this name below an entry, so that they stay apart from its readings."""
SILENCE: Final = "silence"
"""The same for a device whose readings are overdue."""
CONFIGURATION: Final = "configuration"
"""The owner of the errors that planning finds."""
_DENIED: Final = re.compile(r"you may not (read|write) (?!all of |anything here|this$)(.+)$")


class Report(Watcher):
    """The errors, points and facts of `agent`, whose configuration is at `root`."""

    def __init__(self, agent: Path, root: Path, wall: Callable[[], datetime]) -> None:
        self.agent: Final = agent
        self._root: Final = root
        self._wall = wall
        self._pace: Final = Pace()
        self._problems: dict[Path, Problem] = {}
        self._leftovers: set[Path] = set()
        """The records of an earlier run that are about no entry, binding or connection, but a condition of one."""
        self.book = ErrorBook(self.agent, root)
        self._errors: Final = OpenErrors()
        self._failed_in_attempt: Final[set[Path]] = set()
        """The entries that their binding has found faulty or unavailable since its last start."""
        self.points: Final = Declarations()
        self._earlier_status: AgentStatus | None = None
        self._unavailable: Final[dict[Path, Verdict]] = {}
        self._outages: Final = Outages()
        self._empty: Final = EmptyPoints()
        self._filled: Final[set[Path]] = set()
        """The empty points that have just got a value."""
        self._doubts: Final[dict[Path, dict[str, Verdict]]] = {}
        """By entry and topic."""
        self._carries_over = False
        self._is_gathering = False
        self._routes: Final[dict[Path, Path]] = {}
        self.liveness: Final = Liveness(root, self._routes)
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
        self.grantee = ""
        """The user or group that holds the agent's grants; empty without a login."""
        self.explanations: Final[dict[Path, str]] = {}
        """The likely causes that are added to the errors at these paths."""
        self.facts: Mapping[str, Any] = {}
        """Extra fields of the status entry."""

    # -- errors, and the quality of readings -------------------------------------------------------------------

    def failed(
        self, path: Path, code: str, message: str, severity: Severity = Severity.ERROR, *, owner: Hashable = BINDING
    ) -> None:
        """Count a failure, and log it if it is new. The count of a long outage is written with the next status."""
        if self.grantee and (denied := _DENIED.search(message)):
            message += f"; to allow it: kv grant {shlex.join([self.grantee, *denied.groups()])}"
        if path in self.explanations:
            message += f"; {self.explanations[path]}"
        if is_loss(code, severity):
            self.liveness.lost(path)
        if owner == BINDING:
            self._failed_in_attempt.add(path)
        error = OpenError(code, message, severity)
        shown = self._errors.gravest(path)
        self._errors.open(path, owner, error)
        gravest = self._errors.gravest(path) or error
        if gravest is error or gravest != shown:
            self._record(path, gravest, News.MINOR if gravest == shown else News.URGENT)
        if path not in self.book:  # the book is full
            self._forget(path)

    def _record(self, path: Path, error: OpenError, news: News = News.URGENT) -> None:
        code, message, severity = error
        now = self._wall()
        if self.book.fail(path, code, message, now, severity):
            log.warning("%s", message, extra={"path": str(path), "code": code})
        elif code in OUT_OF_REACH and (now - self.book[path].opened).total_seconds() > STATUS_EVERY_S:
            return
        self._pace.note(news)

    def lacks(self, path: Path, code: str, message: str) -> None:
        """Like :meth:`failed`, for an input that another agent provides. See :meth:`hold_back`."""
        if self._held_back is None or path in self._has_worked:
            self.failed(path, code, message)
        else:
            self._held_back[path] = code, message
            self._failed_in_attempt.add(path)

    def awaits(self, path: Path) -> None:
        """Withdraw a lack that has not been reported yet, because the other agent is starting now."""
        if self._held_back is not None:
            self._held_back.pop(path, None)

    async def hold_back(self, seconds: float) -> None:
        """Wait for agents that started at the same time as this one, then report the inputs that are still lacking."""
        await anyio.sleep(seconds)
        held_back = self._held_back or {}
        self._held_back = None
        self._has_worked.clear()
        if self.liveness.end_start():
            self._pace.note(News.URGENT)
        for path, (code, message) in held_back.items():
            self.failed(path, code, message)

    def unavailable(self, path: Path) -> None:
        """Mark the readings of an entry as faulty until it works again, without an error: the device has none."""
        if path not in self._unavailable or path in self._outages.duplicates:
            self.works(path)
            self._unavailable[path] = Verdict(Quality.FAULT, NOT_AVAILABLE, self._wall())
            self._pace.note(News.URGENT)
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
            self._pace.note(News.URGENT)
        self._failed_in_attempt.add(path)

    def doubt(self, entry: Path, quality: Quality, reason: str, *, topic: str = "") -> None:
        """Give an entry's readings this quality until :meth:`trust` with that `topic`, unless an error says more."""
        verdict = Verdict(quality, reason)
        doubts = self._doubts.setdefault(entry, {})
        if doubts.get(topic) != verdict:
            doubts[topic] = verdict
            is_hidden = self.cause_at(entry.parent) is not None and entry not in self._routes.values()
            may_wait = self._is_gathering and (reason == AWAITED or is_hidden)
            self._pace.note(News.STARTING if may_wait else News.URGENT)

    @contextmanager
    def gathering(self) -> Iterator[None]:
        """While bindings start in slices, let their new points and the devices that they wait for join one status."""
        self._is_gathering = True
        try:
            yield
        finally:
            self._is_gathering = False
            self.write_gathered()

    def write_gathered(self) -> None:
        """Write the news of the bindings that have started, because their values may arrive now."""
        self._pace.end_start()
        if self.points.has_changed:
            self._pace.note(News.URGENT)

    @property
    def _are_points_due(self) -> bool:
        return self.points.has_changed and not self._is_gathering

    def trust(self, entry: Path, *, topic: str = "") -> None:
        """End a :meth:`doubt`."""
        if topic not in self._doubts.get(entry, ()):
            return
        del self._doubts[entry][topic]
        if not self._doubts[entry]:
            del self._doubts[entry]
        self._recovered(entry)

    def _recovered(self, entry: Path) -> None:
        """Note the end of a trouble. It is urgent if it has hidden another one, which may be a loss."""
        entries = (source.config for source in self.points.below(entry))
        self._pace.note(News.URGENT if any(map(self._is_lost, entries)) else News.RECOVERY)

    def _is_lost(self, entry: Path) -> bool:
        cause = self.cause_at(entry)
        return cause is not None and cause.quality is not Quality.UNKNOWN

    async def carry_over(self) -> None:
        """After a takeover, let readers go on with the last values of the devices that have yet to answer."""
        self._carries_over = True
        try:
            await anyio.sleep(CARRY_OVER_S)
        finally:
            self._carries_over = False
            self._pace.note(News.URGENT)

    def routed(self, entry: Path, through: Path | None) -> None:
        """Note that the readings of an entry come through another one, such as a bridge, and are lost with it."""
        self.liveness.review(entry)
        if through is None:
            self._routes.pop(entry, None)
        else:
            self._routes[entry] = through

    def may_stay_empty(self, point: Path) -> None:
        """Rate a point as ``missing`` until its first value, even if its device says that it has none.

        This is for devices that announce many settings and never read them. Call :meth:`filled` for each value.
        """
        self._empty.track(point)
        self._pace.note(News.RECOVERY)

    def filled(self, point: Path) -> None:
        """Note that a value is being written to a point."""
        if point in self._empty:
            self._filled.add(point)
            self._pace.note(News.RECOVERY)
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
            self._pace.note(News.MINOR)

    def remembers(self, entry: Path) -> None:
        """Call the readings of an entry remembered until the next report, although nothing has failed here."""
        if not self.liveness.is_remembered(entry):
            self.liveness.lost(entry)
            self._pace.note(News.URGENT)

    def works(self, path: Path, *, owner: Hashable = BINDING) -> None:
        """Close the owner's error at `path`, if any. Withdraw the points below it that were not declared again."""
        self.points.settle(path)
        if self._are_points_due:
            self._pace.note(News.URGENT)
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
            self._recovered(path)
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
            self._recovered(path)

    def _unowned(self) -> list[ErrorRecord]:
        return [record for record in self.book.open() if self._errors.gravest(record.path) is None]

    def close_leftovers(self) -> None:
        """Close the errors of an earlier run about conditions that this run has had time to find, and has not."""
        for record in self._unowned():
            if record.path in self._leftovers and not self._awaits_evidence(record.path):
                self._resolve_if_unowned(record.path)

    def _awaits_evidence(self, path: Path) -> bool:
        """Return True if only a reading or a command can show that an error is over, or if its device is away."""
        if path[-1] == SILENCE:
            return any(source.stale_after_s is not None for source in self.points.below(path.parent))
        if path[-1] == COMMAND:
            return True
        return self.points.depends_on(path) or self.cause_at(path.parent) is not None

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
            self._pace.note(News.URGENT)

    def _forget(self, path: Path) -> None:
        self._errors.drop(path)
        self._failed_in_attempt.discard(path)

    # -- rights, configuration and points ----------------------------------------------------------------------

    def rights_changed(self, grantee: str) -> None:
        """Write again the sources that the node refused."""
        self.grantee = grantee
        self.points.retry_refused()
        self._empty.retry_refused()
        self._pace.note(News.URGENT)

    def connection_changed(self, is_up: bool) -> None:
        """Write the status through a new connection. One from a host that is down would read as lost."""
        if is_up:
            self._pace.note(News.URGENT)

    def fed_paths(self) -> set[Path]:
        """The paths that the agent must be allowed to write in order to publish its sources and presses."""
        sources = self.points.sources
        command_paths = (source.set for source in sources.values() if source.set is not None)
        return {*sources, *command_paths, *self.points.commanded}

    def tell_problems(self, problems: Iterable[Problem], config: Config) -> None:
        """Report configuration problems, and resolve those that were fixed.

        There is one record per path, so an entry's next problem is reported only after its first is fixed.
        """
        current: dict[Path, Problem] = {}
        for problem in sorted(problems, key=lambda problem: problem.is_warning):
            current.setdefault(problem.path, problem)
        for path, problem in current.items():
            if self._problems.get(path) != problem:
                is_advice = problem.is_warning and not problem.is_disabling
                severity = Severity.WARNING if is_advice else Severity.ERROR
                self.failed(path, problem.code, str(problem), severity, owner=CONFIGURATION)
        inherited = {record.path for record in self._unowned() if _is_about_configuration(record)}
        fixed = (self._problems.keys() | inherited) - current.keys()
        self._problems = current
        for path in fixed:
            if path in config:
                self.works(path, owner=CONFIGURATION)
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
        self._leftovers = {
            record.path
            for record in self._unowned()
            if not any(record.path in own for own in (config, tops, connections))
        }
        self._outages.keep_below(tops)
        self.liveness.keep_below(tops, connections)
        for by_entry in (self._unavailable, self._routes, self._held_back or {}):
            removed = [path for path in by_entry if not is_below_any(path, tops)]
            for path in removed:
                del by_entry[path]
                self._failed_in_attempt.discard(path)

    def declare(self, bindings: Mapping[Path, Mapping[Path, Source]], config: Config) -> None:
        """Set the planned points of all bindings. Call :meth:`tell_problems` first."""
        broken = {path for path, problem in self._problems.items() if problem.code != "not_configured"}
        self.points.plan(bindings, broken, config)
        disabled = {self.points.sources[path].config for path in self.points.disabled}
        for entry in [entry for entry, topics in self._doubts.items() if DISABLED in topics and entry not in disabled]:
            self.trust(entry, topic=DISABLED)
        for entry in disabled:
            self.doubt(entry, Quality.MISSING, f"{DISABLED} {self.book.subsystem}", topic=DISABLED)
        self._pace.note(News.URGENT)

    def take_disabled(self) -> list[Source]:
        """Return the points that the last plan has left disabled; before the first plan, those of the earlier run."""
        earlier = self._earlier_status
        self._earlier_status = None
        if earlier is not None:
            return list(filter(earlier.disables, self.points.sources.values()))
        return [self.points.sources[path] for path in self.points.disabled]

    def command(self, paths: set[Path]) -> set[Path]:
        """Set the command paths to which inputs write, and return the paths that have ceased to be such."""
        if paths == self.points.commanded:
            return set()
        self._pace.note(News.URGENT)
        return self.points.command(paths)

    def activate(self, binding: Path, *, is_new: bool) -> None:
        """Declare the planned points of a binding. One that `is_new` has to discover its other points again."""
        if is_new:
            self.points.doubt(binding)
        self.points.activate(binding)
        if self.points.has_changed:
            self._pace.note(News.URGENT)

    def discover(self, dest: Path, source: Source) -> None:
        """Declare a point that the plan does not have."""
        self.points.discover(dest, source)
        if self._are_points_due:
            self._pace.note(News.URGENT)

    def cause_at(self, entry: Path) -> Verdict | None:
        """Return the reason why the readings of an entry cannot be trusted, if there is one."""
        for size in range(1, len(entry) + 1):
            if (cause := self._cause(entry[:size])) is not None:
                return cause
        return None

    def _causes(self) -> dict[Path, Verdict]:
        entries = [*self._doubts, *self._unavailable, *(record.path for record in self.book.open())]
        causes = {entry: cause for entry in entries if (cause := self._own_cause(entry)) is not None}
        return causes | {entry: causes[through] for entry, through in self._routes.items() if through in causes}

    def _cause(self, entry: Any) -> Verdict | None:
        """Return the row that :meth:`_causes` has for an entry."""
        of_route = self._own_cause(self._routes[entry]) if entry in self._routes else None
        return of_route or self._own_cause(entry)

    def _own_cause(self, entry: Path) -> Verdict | None:
        """Return the verdict on this entry. An error says more than the device does, and that more than a doubt."""
        cause = self._unavailable.get(entry)
        if entry in self.book and self.book[entry].code not in self.harmless_codes:
            cause = down_of([self.book[entry]]).get(entry, cause)
        if cause is None and entry in self._doubts:
            *_, cause = self._doubts[entry].values()
        if self._carries_over and cause is not None and cause.reason == AWAITED:
            return Verdict(Quality.UNKNOWN, CARRIED_OVER)
        return cause

    def tell_facts(self, facts: Mapping[str, Any]) -> None:
        """Add fields to the status entry, and schedule a write if they changed. None removes a field."""
        merged = {key: value for key, value in {**self.facts, **facts}.items() if value is not None}
        if merged != self.facts:
            self.facts = merged
            self._pace.note(News.URGENT)


def _is_about_configuration(record: ErrorRecord) -> bool:
    """Recognise the record of a :class:`Problem`. Those have any code, but only their messages begin with the entry."""
    return record.message.startswith(f"{record.path}: ")
