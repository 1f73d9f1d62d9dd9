"""The judge: how far a value can be trusted, why, and since when. Pure.

It weighs the value's age, its source, and the status of the source's agent. The status lists under ``down`` the
configuration entries whose readings cannot be trusted, and under ``remembered`` those whose devices have not reported
since a boot or a loss.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace
from datetime import datetime, timedelta
from typing import Any, Final, NamedTuple, Protocol, Self

from kvnode.core.path import Path
from kvnode.data.errors import ErrorRecord, Severity
from kvnode.data.text.times import rfc3339

from .sources import MISSED, SILENT_S, Computed, Quality, Source, Withdrawn, state_of

STARTING: Final = timedelta(seconds=10)
"""An agent has this long after its start to confirm the values that an earlier run left."""
LONGEST_VERDICT: Final = timedelta(minutes=10)
"""Programs that keep a verdict judge again after this time at the latest."""
_LONGEST_AGE_S: Final = 1e9
_ROUNDING: Final = timedelta(milliseconds=1)
"""Writes are dated in whole milliseconds."""
_NONSENSE: Final = "the device reports something that is not a valid value"
NOT_AVAILABLE: Final = "the device says that the value is not available"
AWAITED: Final = "waiting for the device"
CARRIED_OVER: Final = "waiting for the device after a takeover; its last value still counts"
"""Two reasons for ``unknown``. Rules and controllers recognise the second, so its text is part of the status format."""
DISABLED: Final = "it is disabled in the agent"
"""A reason for ``missing``, before the agent's name. Clients then refuse commands, so it is part of the format too."""
_FAULTS: Final = {
    **dict.fromkeys(("bad_message", "bad_reading", "conversion", "power_on_value", "type"), _NONSENSE),
    **dict.fromkeys(("no_data", "no_value"), NOT_AVAILABLE),
}
"""Error codes of a device that answers. Their messages may quote values, and all users can read a status."""
_OF_ENTRIES: Final = (Quality.FAULT, Quality.MISSING, Quality.UNKNOWN)
"""The qualities that a status can give the readings of an entry, beside ``lost``."""
_MISCONFIGURED: Final = "its configuration has a mistake"
MAX_REASON_CHARS: Final = 160


class Version(Protocol):
    """The attributes of a written value that the judge needs. A client's ``Reading`` has them."""

    @property
    def time(self) -> datetime:
        """The time of the write."""

    @property
    def author(self) -> str:
        """The program that wrote it."""

    @property
    def until(self) -> datetime | None:
        """The end of its lease, if it has one."""

    @property
    def expired(self) -> bool:
        """True if the node has seen that lease run out."""


@dataclass(frozen=True, slots=True)
class Verdict:
    """A quality. All but ``fresh`` have a `reason`, and a time `since` which they apply if that is known.

    A value is *remembered* if its device has not reported since an outage, which ended at `remembered_since`.
    """

    quality: Quality
    reason: str = ""
    since: datetime | None = None
    remembered_since: datetime | None = None

    @property
    def is_fresh(self) -> bool:
        """True if the value can be acted on."""
        return self.quality is Quality.FRESH

    def remembered(self, since: datetime | None) -> Verdict:
        """Return it for a value that is remembered `since` a time. None changes nothing."""
        return self if since is None else replace(self, remembered_since=since)

    def row(self) -> dict[str, Any]:
        """Return the fields that scripts and pages get."""
        row: dict[str, Any] = {"quality": str(self.quality)}
        if self.reason:
            row["reason"] = self.reason
        if self.since is not None:
            row["since"] = rfc3339(self.since)
        if self.is_fresh and self.remembered_since is not None:
            row["remembered"] = rfc3339(self.remembered_since)
        return row

    def __str__(self) -> str:
        return f"{self.quality}: {self.reason}" if self.reason else str(self.quality)


FRESH: Final = Verdict(Quality.FRESH)


class Remembered(NamedTuple):
    """A row of a status: the readings at and below an entry, or of that one alone, are remembered `since` a time."""

    path: Path
    since: datetime
    is_alone: bool = False

    def value(self) -> dict[str, Any]:
        """Return the row as it is stored."""
        row = {"path": self.path, "since": self.since}
        return row | {"alone": True} if self.is_alone else row


def can_be_remembered(source: Source) -> bool:
    """Return False for events, which have no state, for computed values, and for points not in everyday use."""
    if isinstance(source, Computed):
        return False
    return not source.event and source.kind != "button" and source.category is None


def is_loss(code: str, severity: Severity) -> bool:
    """Return True for an error during which the devices of its entry may change unseen."""
    return severity >= Severity.ERROR and code not in _FAULTS


def down_of(errors: Iterable[ErrorRecord]) -> dict[Path, Verdict]:
    """Return the verdicts that error records imply for the values configured at and below their paths."""
    down = {}
    for record in errors:
        if not record.is_open or record.severity < Severity.ERROR:
            continue
        if record.code in _FAULTS:
            down[record.path] = Verdict(Quality.FAULT, _FAULTS[record.code], record.opened)
        else:
            reason = _MISCONFIGURED if record.code == "config" else record.message[:MAX_REASON_CHARS]
            down[record.path] = Verdict(Quality.LOST, reason, record.opened)
    return down


def down_value(down: Mapping[Path, Verdict]) -> list[dict[str, Any]]:
    """Return the ``down`` of a status entry."""
    return [
        {"path": path, "quality": str(verdict.quality), "reason": verdict.reason, "since": verdict.since}
        for path, verdict in down.items()
    ]


def covering(down: Mapping[Path, Verdict], config: Path) -> Verdict | None:
    """Return the topmost verdict at or above the entry `config`."""
    if not down:
        return None
    plain: Mapping[Any, Verdict] = down  # a slice of a path equals that path
    for size in range(1, len(config) + 1):
        if config[:size] in plain:
            return plain[config[:size]]
    return None


@dataclass(frozen=True, slots=True)
class AgentStatus:
    """An agent's status `entry`. `down` is None if the agent is of release 0.2, and does not publish it."""

    entry: Mapping[str, Any]
    down: Mapping[Path, Verdict] | None
    remembered: Mapping[Path, Remembered] = field(default_factory=dict)

    @classmethod
    def from_value(cls, value: Any) -> Self | None:
        """Parse a status entry. Return None for anything else."""
        if not isinstance(value, dict) or not isinstance(value.get("state"), str):
            return None
        rows = value.get("down")
        if not isinstance(rows, list):
            return cls(value, None)
        down = {}
        for row in rows:
            if isinstance(row, dict) and isinstance(row.get("path"), Path):
                quality = next((one for one in _OF_ENTRIES if row.get("quality") == one), Quality.LOST)
                down[row["path"]] = Verdict(quality, str(row.get("reason", "")), _time(row, "since"))
        return cls(value, down, _remembered_in(value))

    def remembered_since(self, source: Source) -> datetime | None:
        """Return when the outage has ended since which a point's device has not reported, or None if it has."""
        if not can_be_remembered(source):
            return None
        plain: Mapping[Any, Remembered] = self.remembered
        for size in range(1, len(source.config) + 1):
            row = plain.get(source.config[:size])
            if row is not None and (not row.is_alone or row.path == source.config):
                return row.since
        return None

    @property
    def deadlines(self) -> list[datetime]:
        """The times at which the agent begins and ends starting, and at which it counts as lost."""
        since, seen, every = _time(self.entry, "since"), _time(self.entry, "seen"), self.entry.get("every")
        times = [] if since is None else [since - STARTING, since + STARTING]
        if seen is not None and isinstance(every, (int, float)):
            times.append(seen + timedelta(seconds=every * MISSED))
        return times

    def disables(self, source: Source) -> bool:
        """Return True if the entry of a point is disabled."""
        verdict = covering(self.down or {}, source.config)
        return verdict is not None and verdict.reason.startswith(DISABLED)

    def absence(self, agent: str, now: datetime) -> Verdict | None:
        """Return the verdict on all values of an agent that is not running."""
        state = state_of(self.entry, now)
        if state == "running":
            return None
        what = "has stopped reporting" if state == "lost" else "is not running"
        return Verdict(Quality.LOST, f"the agent {agent} {what}", _time(self.entry, "seen"))


def _remembered_in(status: Mapping[str, Any]) -> dict[Path, Remembered]:
    rows = status.get("remembered")
    remembered = {}
    for row in rows if isinstance(rows, list) else ():
        match row:
            case {"path": Path() as path, "since": datetime() as since}:
                remembered[path] = Remembered(path, since, bool(row.get("alone")))
    return remembered


def _time(entry: Mapping[str, Any], key: str) -> datetime | None:
    found = entry.get(key)
    return found if isinstance(found, datetime) else None


def judge(
    source: Source | Withdrawn | None, written: Version | None, status: AgentStatus | None, now: datetime
) -> Verdict:
    """Rate a value. `written` is None if the path has none, and `status` if that of its agent cannot be read.

    A value without a source was written by a person or a rule, and is fresh until its lease ends.
    """
    if isinstance(source, Computed) and written is None:
        source = None
    if isinstance(source, Source):
        verdict = _of_source(source, written, status, now)
        return (
            verdict if status is None or not status.remembered else verdict.remembered(status.remembered_since(source))
        )
    if written is None:
        return Verdict(Quality.MISSING, "it has no value")
    if source is not None and written.author == source.agent:
        return Verdict(Quality.MISSING, f"the agent {source.agent} no longer provides it", source.since)
    return _of_lease(written) or FRESH


def next_change(source: Source | None, written: Version | None, status: AgentStatus | None, now: datetime) -> datetime:
    """Return a time before which :func:`judge` gives the same verdict, unless an entry changes or the clock is set."""
    times = [now + LONGEST_VERDICT, None if written is None else written.until]
    if source is not None and written is not None and source.stale_after_s is not None:
        times.append(written.time + timedelta(seconds=min(source.stale_after_s, _LONGEST_AGE_S)))
    if status is not None:
        times += status.deadlines
    return min(time for time in times if time is not None and time >= now)


def _of_source(source: Source, written: Version | None, status: AgentStatus | None, now: datetime) -> Verdict:
    cause = None if status is None else status.absence(source.agent, now) or covering(status.down or {}, source.config)
    old = None if written is None else _of_lease(written) or _of_age(source, written, now)
    if old is not None and cause is not None and cause.quality is Quality.LOST:
        return replace(old, reason=f"{old.reason}: {cause.reason}")
    if cause is not None and (cause.quality is not Quality.UNKNOWN or (written is not None and old is None)):
        return cause
    if status is not None and _awaits_confirmation(source, written, status, now):
        return Verdict(Quality.UNKNOWN, f"the agent {source.agent} is starting", _time(status.entry, "since"))
    if written is None:
        return Verdict(Quality.MISSING, "the device has not reported it yet")
    if old is not None:
        return old
    if status is None:
        return Verdict(Quality.UNKNOWN, f"the status of the agent {source.agent} cannot be read")
    if status.down is None and status.entry.get("errors"):
        return Verdict(Quality.UNKNOWN, f"the agent {source.agent} has errors that cannot be read")
    return FRESH


def _of_age(source: Source, written: Version, now: datetime) -> Verdict | None:
    if source.stale_after_s is None or not source.is_stale(written.time, now):
        return None
    since = written.time + timedelta(seconds=source.stale_after_s)
    return Verdict(Quality.STALE, f"no reading for more than {source.stale_after_s:g} s", since)


def _of_lease(written: Version) -> Verdict | None:
    return Verdict(Quality.STALE, "its lease has run out", written.until) if written.expired else None


def _awaits_confirmation(source: Source, written: Version | None, status: AgentStatus, now: datetime) -> bool:
    """Return True while a starting agent has yet to report the value.

    One within its age limit stays good, unless that limit is too long to say anything about the present.
    """
    started = _time(status.entry, "since")
    if started is None or abs(now - started) >= STARTING:
        return False
    if isinstance(source, Computed):  # it is not written again; the status lists it until it is confirmed
        return False
    if written is None:
        return True
    if written.time + _ROUNDING > started:
        return False
    if source.stale_after_s is None or source.stale_after_s >= SILENT_S:
        return True
    return source.is_stale(written.time, now)
