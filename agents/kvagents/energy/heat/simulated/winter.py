"""Weather and hot water use. Times are seconds since :data:`START`."""

from __future__ import annotations

import math
import random
from datetime import UTC, datetime
from typing import Final

from kvagents.energy.times import DAY_S, HOUR_S
from kvagents.framework.control import clamp

START: Final = datetime(2026, 10, 12, tzinfo=UTC).timestamp()
DAYS: Final = 182
_HABITS: Final = (  # hour, seconds, litres a minute, chance
    (6.3, 330, 9, 1),
    (6.6, 300, 9, 0.8),
    (12.5, 90, 6, 0.8),
    (18.5, 120, 6, 1),
    (20.5, 330, 9, 0.5),
    (21, 800, 11, 0.1),
)


def _wave(position: float, period: float) -> float:
    return math.cos(math.tau * position / period)


class Winter:
    """`air` and `gains` (sun, people, appliances) by the hour; `draws` as start, end and litres a minute."""

    def __init__(self, seed: int, days: int = DAYS) -> None:
        self.air: list[float] = []
        self.gains: list[float] = []
        self.draws: list[tuple[float, float, float]] = []
        weather = random.Random(seed)
        people = random.Random(seed + 1)
        spell = 0.0
        cloud = 0.5
        for hour in range((days + 2) * 24):
            spell += weather.gauss(0, 4.6 / 6) - spell / 72
            cloud = clamp(cloud + (0.55 - cloud) / 20 + weather.gauss(0, 0.12), 0, 1)
            self.air.append(5 - 5.5 * _wave(hour / 24 - 100, 365) + spell + (4.2 - 3 * cloud) * _wave(hour - 15, 24))
            daylight = 12 - 4 * _wave(hour / 24 - 70, 365)
            from_noon = abs(hour % 24 - 12)
            sun = _wave(from_noon, 2 * daylight) if from_noon < daylight / 2 else 0
            self.gains.append(0.35 + 2.2 * sun * (1 - 0.85 * cloud))
        for day in range(days + 1):
            for usual, length_s, rate, chance in _HABITS:
                if people.random() < chance:
                    lie_in = 1.5 if day % 7 >= 5 and usual < 8 else 0
                    start = day * DAY_S + (usual + lie_in + people.gauss(0, 0.15)) * HOUR_S
                    self.draws.append((start, start + length_s * people.uniform(0.7, 1.4), rate))
            for _ in range(8):
                start = day * DAY_S + people.uniform(6, 22) * HOUR_S
                self.draws.append((start, start + 20, 5))
        self.draws.sort()

    def at(self, time: float) -> tuple[float, float, float]:
        """The outside temperature, its mean over the next 12 h, and the gains."""
        hour, share = int(time // HOUR_S), time % HOUR_S / HOUR_S
        ahead = self.air[hour : hour + 12]
        return ahead[0] + (ahead[1] - ahead[0]) * share, sum(ahead) / len(ahead), self.gains[hour]
