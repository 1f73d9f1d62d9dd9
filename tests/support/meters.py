"""What counters report when they sleep, restart or are replaced."""

from __future__ import annotations

from typing import NamedTuple


class MeterStory(NamedTuple):
    """The readings of a counter, and what it has really counted meanwhile."""

    kind: str
    readings: tuple[float, ...]
    gain: float


STORIES = {
    "lifetime": MeterStory("energy", (12_000, 0, 12_000.4), 0.4),
    "session": MeterStory("energy", (10.2, 0, 0.5), 0.5),
    "new_meter": MeterStory("energy", (9_000, 3, 3.1), 3.1),
    "dip": MeterStory("energy", (14_000, 13_999.9, 14_000.2), 0.2),
    "open_windows": MeterStory("count", (1, 0), 0),
}
