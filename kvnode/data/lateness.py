"""The marks by which an event or a write says that it has been held up. Pure.

Lateness is a reason not to move a device, but never to drop a fact. So a report that has waited for a node is passed
on, with its delay in the author: ``mqtt/porch [late 12.3 s]``. Nodes of all releases carry that along unchanged.
"""

from __future__ import annotations

import math
import re
from datetime import datetime, timedelta
from typing import Final

from kvnode.codec.client_messages import LATE

PROMPT_S: Final = 1.0
"""A shorter delay is not marked."""
TOO_LATE_S: Final = 60.0
"""An event that was held up this long still counts as a reading, but must not act."""
AGAIN: Final = " [again]"
"""Marks what must not act: an event that may have arrived before, the restatement of a press, or a loaded value."""
_DELAY: Final = re.compile(r" \[late (\d{1,10}\.\d) s\]")
EXPIRES: Final = " [expires "
_EXPIRY: Final = re.compile(r" \[expires (\d{1,10}) s\]")


def delay_of(author: str) -> float:
    """Return the seconds for which an author's event or write has been held up."""
    match = _DELAY.search(author) if LATE in author else None
    return float(match[1]) if match else 0.0


def happened_at(written: datetime, author: str) -> datetime:
    """Return when a report was made, given the time and the author of its write."""
    return written - timedelta(seconds=delay_of(author))


def delayed(author: str, delay_s: float) -> str:
    """Add a delay to the one that an author names. It is rounded down, so a report never seems older than it is."""
    if delay_s < PROMPT_S:
        return author
    total_s = math.floor((delay_of(author) + delay_s) * 10) / 10
    return f"{_DELAY.sub('', author)}{LATE}{total_s:.1f} s]"


def repeated(author: str, delay_s: float) -> str:
    """Like :func:`delayed`, for an event that may have arrived before. It always names a delay."""
    return delayed(author + AGAIN, max(delay_s, PROMPT_S))


def expiring(author: str, expiry_s: float) -> str:
    """Mark an event whose sender allows it no longer delay than this, in whole seconds."""
    return f"{author}{EXPIRES}{max(round(expiry_s), 0)} s]"


def expiry_of(author: str) -> int | None:
    """Return the seconds that :func:`expiring` has marked, if any."""
    match = _EXPIRY.search(author) if EXPIRES in author else None
    return int(match[1]) if match else None


def may_act(author: str) -> bool:
    """Return False for an event that is only good as a reading."""
    if AGAIN in author:
        return False
    delay_s = delay_of(author)
    expiry_s = expiry_of(author) if delay_s else None
    return delay_s < TOO_LATE_S and (expiry_s is None or delay_s <= expiry_s)
