"""Finds the on/off states that have begun and ended while the rules may not have been listening. Pure.

The tree keeps only the newest value. After an outage, a leak and its end are written in quick succession, while the
rules or their host may still be reconnecting. So the state that has ended is *echoed* as an event, which nodes keep
for those who return. The rules recognise by its tick whether they have seen the write.

Rules that were down or cut off for longer ask for the last changes, the *flips*, which are kept here too.
"""

from __future__ import annotations

import math
from collections import deque
from typing import Final, NamedTuple

import msgspec

from kvnode.client import Written
from kvnode.core.path import Path

RETURN_S: Final = 20.0
"""After an outage, the rules may need this long to be listening again."""
BRIEF_S: Final = 60.0
"""They have found a state that has lasted longer."""
BURST_S: Final = 0.05
"""A state that ends sooner has been held up together with its end, perhaps by a stall that has also broken links."""
MOST_FLIPS: Final = 20
"""The number of changes of each reading that may wait for the node, and that the rules can ask for."""


class Flip(msgspec.Struct, frozen=True):
    """One change of an on/off reading, as reported to the rules."""

    value: bool
    node: str
    tick: int
    stamp: int
    age_s: float
    """The time since the device reported it."""
    written_s: float
    """The time since it was written."""
    is_first: bool
    """True for the agent's first reading, which may repeat the value before it."""
    is_forgotten: bool
    """True if it stands for all older changes too."""


class BriefState(NamedTuple):
    """A written on/off value. Its times are on the steady clock."""

    value: bool
    tick: int
    reported_at: float
    written_at: float


class BriefStates:
    """The last change of each on/off reading."""

    def __init__(self) -> None:
        self._returning_until = -math.inf
        self._begun: Final[dict[Path, tuple[BriefState, float]]] = {}
        """Each with the longest that it may last and still need an echo."""
        self._flips: Final[dict[Path, deque[tuple[bool, str, Written, float, float]]]] = {}
        """The value, the node, the write, and the times of report and write."""

    def on_write(self, path: Path, value: bool, node: str, written: Written, reported_at: float, now: float) -> None:
        """Take any on/off reading that has been written."""
        flips = self._flips.get(path)
        if flips is None:
            flips = self._flips[path] = deque(maxlen=MOST_FLIPS + 1)
        if not flips or flips[-1][0] is not value:
            flips.append((value, node, written, min(reported_at, now), now))

    def flips(self, path: Path, after: int, now: float) -> list[Flip]:
        """Return the changes whose stamps are above `after`, oldest first."""
        flips = self._flips.get(path, ())
        is_full = len(flips) > MOST_FLIPS
        return [
            Flip(
                value,
                node,
                written.dot.tick,
                written.stamp,
                age_s=now - reported_at,
                written_s=now - written_at,
                is_first=index == 0 and not is_full,
                is_forgotten=index == 0 and is_full,
            )
            for index, (value, node, written, reported_at, written_at) in enumerate(flips)
            if written.stamp > after
        ]

    def note_return(self, now: float) -> None:
        """Note the end of an outage."""
        self._returning_until = now + RETURN_S

    def on_change(self, path: Path, state: BriefState) -> BriefState | None:
        """Take a change that has been written. Return the state that it ends, if that needs an echo."""
        ended, longest_s = self._begun.get(path, (state, 0.0))
        self._begun[path] = state, BRIEF_S if state.written_at < self._returning_until else BURST_S
        is_brief = ended.value != state.value and state.written_at - ended.written_at <= longest_s
        return ended if is_brief else None
