"""How a host's own copy of the house's files relates to the applied ones."""

from __future__ import annotations

from enum import Enum, auto
from typing import Any, Final

from kvnode.model.health import STALE_FILES

_UNAPPLIED: Final = "unapplied_edits"


class OwnFiles(Enum):
    """The state of the files when their host last read them, as reported in ``@.house.hosts.HOST``."""

    APPLIED = auto()
    AHEAD = auto()
    """They have all that was applied, and further edits."""
    BEHIND = auto()
    """They lack a change that was applied, or they may."""

    @classmethod
    def in_report(cls, report: Any) -> OwnFiles:
        """Read the state from a host's report."""
        if not isinstance(report, dict) or not report.get(STALE_FILES):
            return cls.APPLIED
        return cls.AHEAD if report.get(_UNAPPLIED) else cls.BEHIND

    def for_report(self) -> dict[str, bool]:
        """Return the keys that report this state."""
        if self is OwnFiles.APPLIED:
            return {}
        return {STALE_FILES: True, _UNAPPLIED: True} if self is OwnFiles.AHEAD else {STALE_FILES: True}
