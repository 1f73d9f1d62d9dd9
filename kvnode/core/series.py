"""Series: versions that can be merged and sent at once instead of one by one.

A series has several versions of one incarnation, in ascending order, that supersede nothing of other incarnations. Most
batches are a series, and so are most messages of a copy, where overwritten values leave holes between the ticks.

A series is only a shortcut. Whatever takes one must give exactly the result of taking its versions one by one, and
does that if in doubt.
"""

from __future__ import annotations

from collections.abc import Sequence
from operator import lt
from typing import Final

import msgspec

from .entry import Run, Version
from .ticks import Incarnation

SHORTEST: Final = 4
"""Fewer versions than this are cheaper to handle one at a time."""


class Series(msgspec.Struct, frozen=True, gc=False):
    """The versions of a series, with their incarnation and their ticks."""

    inc: Incarnation
    ticks: list[int]
    versions: Sequence[Version]

    @property
    def run(self) -> Run | None:
        """The run of its ticks, or None if they have holes."""
        first = self.ticks[0]
        last = self.ticks[-1]
        return (self.inc, first, last) if last - first + 1 == len(self.ticks) else None


def series_of(versions: Sequence[Version]) -> Series | None:
    """Return the series that these versions form, if they do."""
    if len(versions) < SHORTEST:
        return None
    inc = versions[0].inc
    ticks = [version.tick for version in versions if version.inc == inc and not version.extra.vector]
    if len(ticks) < len(versions) or not all(map(lt, ticks, ticks[1:])):
        return None
    return Series(inc, ticks, versions)
