"""Error records below ``@.errors``, shared by agents and nodes. Pure.

A *subsystem*, such as the agent ``onewire/attic`` or the node ``node/attic``, keeps one record per path it has trouble
with. The record holds a count and the times of the first and last failure, and is resolved by the subsystem itself once
the thing works again. A later failure reopens the same record.

Users do not edit records, because the next failure would overwrite the edit. An acknowledgement is a separate entry, at
the same path below ``@.acknowledged``. It names the time at which the record was opened, so it does not apply once the
record is reopened. ::

    @.errors.onewire.attic.28:.67452301EF00         the record
    @.acknowledged.onewire.attic.28:.67452301EF00   {"opened": ..., "comment": "new cable is ordered", ...}
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, fields, replace
from datetime import datetime
from enum import IntEnum
from typing import Any, Final, Self

from kvnode.core.path import ROOT, Path

ERRORS: Final = Path(("@", "errors"))
ACKNOWLEDGED: Final = Path(("@", "acknowledged"))
MAX_RECORDS: Final = 1000
"""The limit per subsystem. Resolved records are evicted first; if all are open, new errors are not recorded."""
MAX_MESSAGE_CHARS: Final = 500
UNSEEN: Final = "unseen"
"""The code for a change on which a rule has not acted. Its record lies below the rule, under the same name."""
LEFT: Final = "left"
"""The code of the error for an output that has lost its rule. It outlives its subsystem, so no book keeps it."""


class Severity(IntEnum):
    """The severity of an error. Entries store the name in lower case."""

    INFO = 1
    """Informational; nothing is affected."""
    WARNING = 2
    """Operation is degraded."""
    ERROR = 3
    """Something does not work."""
    CRITICAL = 4
    """Data or equipment is in danger."""

    @classmethod
    def parse(cls, name: object) -> Severity | None:
        """Return the severity with this name, or None."""
        return cls.__members__.get(name.upper()) if isinstance(name, str) and name.islower() else None

    def __str__(self) -> str:
        return self.name.lower()


@dataclass(frozen=True, slots=True)
class ErrorRecord:
    """An error at a path, with its count and its first and last occurrence.

    `opened` is when the current or latest problem began; `resolved` when it ended, None while it lasts.
    """

    subsystem: str
    path: Path
    code: str
    message: str
    severity: Severity
    count: int
    first: datetime
    opened: datetime
    last: datetime
    resolved: datetime | None = None

    @property
    def is_open(self) -> bool:
        """True while the error is unresolved."""
        return self.resolved is None

    def value(self) -> dict[str, Any]:
        """Return the record as the value of an entry."""
        return {field.name: getattr(self, field.name) for field in fields(self)} | {"severity": str(self.severity)}

    @classmethod
    def from_value(cls, value: Any) -> Self | None:
        """Parse the output of :meth:`value`. Return None for anything else."""
        if not isinstance(value, dict):
            return None
        severity = Severity.parse(value.get("severity"))
        resolved = value.get("resolved")
        fits = all(isinstance(value.get(key), kind) for key, kind in _FIELDS.items())
        if severity is None or not fits or not isinstance(resolved, (datetime, type(None))):
            return None
        return cls(**{key: value[key] for key in _FIELDS}, severity=severity, resolved=resolved)


_FIELDS: Final = {
    "subsystem": str,
    "path": Path,
    "code": str,
    "message": str,
    "count": int,
    "first": datetime,
    "opened": datetime,
    "last": datetime,
}


@dataclass(frozen=True, slots=True)
class Acknowledgement:
    """A user's acknowledgement of the error that began at `opened`."""

    opened: datetime
    comment: str
    author: str
    at: datetime

    def covers(self, record: ErrorRecord) -> bool:
        """Return True if this acknowledges the current problem."""
        return record.is_open and record.opened == self.opened

    def value(self) -> dict[str, Any]:
        """Return the acknowledgement as the value of an entry."""
        return {"opened": self.opened, "comment": self.comment, "author": self.author, "at": self.at}

    @classmethod
    def from_value(cls, value: Any) -> Self | None:
        """Parse the output of :meth:`value`. Return None for anything else."""
        kinds = {"opened": datetime, "comment": str, "author": str, "at": datetime}
        if not isinstance(value, dict) or not all(isinstance(value.get(key), kind) for key, kind in kinds.items()):
            return None
        return cls(**{key: value[key] for key in kinds})


def acknowledgement_of(place: Path) -> Path:
    """Return the path of the acknowledgement for the record at `place` (below ``@.errors``)."""
    return ACKNOWLEDGED / place[len(ERRORS) :]


class ErrorBook:
    """All records of one subsystem, and which of them are still to be written.

    Its records are stored below ``@.errors`` and the words of `subsystem`, each at its path relative to `root`.
    """

    def __init__(self, subsystem: Path, root: Path = ROOT) -> None:
        self.subsystem: Final = "/".join(map(str, subsystem))
        self.top: Final = ERRORS / subsystem
        self._root: Final = root
        self._records: dict[Path, ErrorRecord] = {}
        self._changed: dict[Path, None] = {}

    def __getitem__(self, path: Path) -> ErrorRecord:
        return self._records[path]

    def __contains__(self, path: object) -> bool:
        return path in self._records

    def place(self, path: Path) -> Path:
        """Return the location of the record for `path`, which must be below the root."""
        return self.top / path[len(self._root) :]

    def open(self) -> list[ErrorRecord]:
        """Return the unresolved errors."""
        return [record for record in self._records.values() if record.is_open]

    def paths(self) -> list[Path]:
        """Return all paths that have a record."""
        return list(self._records)

    def adopt(self, place: Path, value: Any) -> None:
        """Take over a record found at `place`, as an earlier run left it, unless this run has one for its path."""
        path = self._root / place[len(self.top) :]
        record = ErrorRecord.from_value(value)
        if record is not None and record.code == LEFT:
            return
        if record is None or record.path != path:
            self._changed[path] = None  # malformed, so it will be replaced or removed
        elif path not in self._records and self._has_room():
            self._records[path] = record

    def compare(self, stored: Mapping[Path, Any]) -> None:
        """Mark a record as changed if it is open either here or among the `stored` ones, but not in both."""
        records = (ErrorRecord.from_value(value) for value in stored.values())
        own = (record for record in records if record and record.subsystem == self.subsystem and record.code != LEFT)
        theirs = {record.path for record in own if record.is_open}
        self._changed |= dict.fromkeys(theirs ^ {record.path for record in self.open()})

    def fail(self, path: Path, code: str, message: str, now: datetime, severity: Severity = Severity.ERROR) -> bool:
        """Count a failure. Return True if it is new: the path worked before, or failed differently."""
        message = message[:MAX_MESSAGE_CHARS]
        old = self._records.get(path)
        if old is None:
            if self._has_room():
                self._keep(ErrorRecord(self.subsystem, path, code, message, severity, 1, now, now, now))
            return True
        opened = old.opened if old.is_open else now
        self._keep(
            replace(
                old,
                code=code,
                message=message,
                severity=severity,
                count=old.count + 1,
                opened=opened,
                last=now,
                resolved=None,
            )
        )
        return not old.is_open or old.code != code

    def works(self, path: Path, now: datetime) -> bool:
        """Record that `path` works. Return True if that is a change."""
        old = self._records.get(path)
        if old is None or not old.is_open:
            return False
        self._keep(replace(old, resolved=now))
        return True

    def drop(self, path: Path) -> None:
        """Delete the record of something that no longer exists."""
        if self._records.pop(path, None) is not None:
            self._changed[path] = None

    def take_changed(self) -> Mapping[Path, dict[str, Any] | None]:
        """Return the changes since the last call, by path: a value to write, or None to delete."""
        changed, self._changed = self._changed, {}
        return {path: self._records[path].value() if path in self._records else None for path in changed}

    def not_written(self, paths: Mapping[Path, Any]) -> None:
        """Mark these records as changed again after a failed write."""
        self._changed = dict.fromkeys(paths) | self._changed

    def _keep(self, record: ErrorRecord) -> None:
        self._records[record.path] = record
        self._changed[record.path] = None

    def _has_room(self) -> bool:
        """Return True if another record fits, evicting the one resolved longest ago if necessary."""
        if len(self._records) < MAX_RECORDS:
            return True
        resolved = [(r.resolved, path) for path, r in self._records.items() if r.resolved is not None]
        if not resolved:
            return False
        self.drop(min(resolved, key=lambda item: item[0])[1])
        return True
