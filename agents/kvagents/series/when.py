"""Parses times on the command line: an age, a date, or a time of day."""

from __future__ import annotations

from datetime import datetime, tzinfo

from kvagents.series.formats import EPOCH
from kvnode.data.text.typed_times import typed_time


def moment(text: str, now: datetime, zone: tzinfo | None = None) -> datetime:
    """Parse a time, which is in `zone` or local unless it names its own. Raises ValueError with a one-line message."""
    try:
        return max(typed_time(text, now, zone), EPOCH)
    except ValueError:
        raise ValueError(
            f"{text!r} is not a time; give an age (2h, 7d, 1 year), or 2026-01-31, 2026-01-31 12:30 or 12:30"
        ) from None
