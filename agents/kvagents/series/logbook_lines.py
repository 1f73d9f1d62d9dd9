"""The lines of the logbook, and the travels that they form. Pure.

A blind reports many positions on its way. Each is stored as a line with its own cause, which may be corrected later.
Only a reader merges them, so that a wrong guess at the time of writing cannot hide a line.
"""

from __future__ import annotations

from typing import Any, Final

import msgspec

from kvagents.framework.past.track import SECOND
from kvnode.model.causes import OBSERVED, Reason, logged_reason

FURTHER: Final = "further"
"""The sort with which earlier versions marked what they took for the next step of a travel."""
PAUSES: Final = {"cover": 30 * SECOND, "percent": 30 * SECOND, "brightness": 5 * SECOND}
"""The kinds of values that travel, each with the longest time between two reports on its way."""
DIMMING: Final = 2 * SECOND
"""Commands for a brightness that follow one another within this time are one movement."""


class Line(msgspec.Struct, frozen=True, array_like=True):
    """A value and its cause. `by` is empty if the cause is unknown. `inputs` are the paths and values that a rule read.

    `sort` is ``changed``, ``asked`` for an action such as a door opener's, or ``busy`` at the limit of an hour.
    `cause` is a ``Reason``, unless `by` implies that: a command, a change at the device, or an unknown cause.
    Only a value that travels has its `kind`, and as `caused_at` the time of its cause, if that is known.
    """

    value: Any
    by: str = ""
    why: str = ""
    inputs: tuple[tuple[str, Any], ...] = ()
    sort: str = "changed"
    cause: str = ""
    kind: str = ""
    caused_at: int = 0

    @property
    def is_change(self) -> bool:
        """True for an ordinary change of a state."""
        return self.sort in ("changed", FURTHER)


def continues(line: Line, earlier: Line, pause: int) -> bool:
    """Return True if `line` is the next step on the way that `earlier` is on, `pause` microseconds after it."""
    if not line.is_change or not earlier.is_change or line.by != earlier.by:
        return False
    reason = logged_reason(line.cause, line.by)
    if reason not in (logged_reason(earlier.cause, earlier.by), Reason.LIMIT):
        return False
    if line.sort == FURTHER:
        return True
    if line.kind not in PAUSES or pause > PAUSES[line.kind]:
        return False
    if line.kind == "brightness" and pause < DIMMING:
        return True
    return reason in OBSERVED or line.caused_at == earlier.caused_at
