"""Finds the on/off states that have begun and ended while the rules may not have been listening. Pure.

The tree keeps only the newest value. After an outage, a leak and its end are written in quick succession, while the
rules or their host may still be reconnecting. So the state that has ended is *echoed* as an event, which nodes keep
for those who return. The rules recognise by its tick whether they have seen the write.
"""

from __future__ import annotations

import math
from typing import Final, NamedTuple

from kvnode.core.path import Path

RETURN_S: Final = 20.0
"""After an outage, the rules may need this long to be listening again."""
BRIEF_S: Final = 60.0
"""They have found a state that has lasted longer."""
BURST_S: Final = 0.05
"""A state that ends sooner has been held up together with its end, perhaps by a stall that has also broken links."""


class BriefState(NamedTuple):
    """A written on/off value. `written_at` is on the steady clock."""

    value: bool
    tick: int
    written_at: float


class BriefStates:
    """The last change of each on/off reading."""

    def __init__(self) -> None:
        self._returning_until = -math.inf
        self._begun: Final[dict[Path, tuple[BriefState, float]]] = {}
        """Each with the longest that it may last and still need an echo."""

    def note_return(self, now: float) -> None:
        """Note the end of an outage."""
        self._returning_until = now + RETURN_S

    def on_change(self, path: Path, state: BriefState) -> BriefState | None:
        """Take a change that has been written. Return the state that it ends, if that needs an echo."""
        ended, longest_s = self._begun.get(path, (state, 0.0))
        self._begun[path] = state, BRIEF_S if state.written_at < self._returning_until else BURST_S
        is_brief = ended.value != state.value and state.written_at - ended.written_at <= longest_s
        return ended if is_brief else None
