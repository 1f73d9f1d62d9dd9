"""Turns a device's answer to a command into an outcome. Pure."""

from __future__ import annotations

from typing import Any, Final

from kvagents.framework.errors import Failed, shown
from kvagents.framework.planning.deadband import is_number
from kvnode.data.outcomes import Outcome, Result

DONE: Final = Result(Outcome.DONE)
SENT: Final = Result(Outcome.SENT)
_BAD_VALUES: Final = frozenset({"bad_value", "conversion", "out_of_range", "value"})


def compare(wanted: Any, found: Any) -> Result:
    """Return the outcome for a device that was set to `wanted` and reports `found`.

    Another number is the closest that the device can do. Any other difference means that it did not obey.
    """
    if found == wanted:
        return DONE
    outcome = Outcome.ADJUSTED if is_number(wanted) and is_number(found) else Outcome.FAILED
    return Result(outcome, f"was set to {shown(wanted)} but reports {shown(found)}", found)


def is_hopeless(error: Failed) -> bool:
    """Return True if the command itself is at fault, so that another attempt would fail in the same way."""
    return error.code in _BAD_VALUES
