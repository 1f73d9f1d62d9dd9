"""Seeded weather, household and prices for a home near Frankfurt, in steps of five minutes. Pure.

Seed 1 begins on 1 January, seed 2 on 1 February, and so on; seed 13 is another January.
"""

from __future__ import annotations

import math
from collections.abc import Iterator, Mapping
from datetime import datetime
from random import Random
from typing import Any, Final
from zoneinfo import ZoneInfo

from kvagents.energy.site import Site, read_site
from kvagents.energy.sun import clear_sky
from kvagents.energy.times import DAY_S, HOUR_S, QUARTER_S
from kvagents.framework import Config
from kvagents.framework.control import clamp
from kvnode.core.path import Path

STEP_S: Final = 300
STEPS_A_DAY: Final = DAY_S // STEP_S
HISTORY_DAYS: Final = 21
PLACE: Final = (50.1, 8.7)
ZONE: Final = "Europe/Berlin"
PEAK: Final = 10_000
ROOT: Final = "agent.ems.home"
HOME: Final[Mapping[str, Mapping[str, Any]]] = {
    "grid": {"type": "grid", "at": "home.grid", "import_max": 17_000, "feed_max": 10_000},
    "roof": {"type": "pv", "at": "home.pv", "peak": PEAK},
    "battery": {"type": "battery", "at": "home.battery", "capacity": 10, "inverter_max": 10_000},
}
CAR: Final = {"type": "car", "at": "home.car", "switch_phases": True}

# Hour and probability on working days, the same on weekends, spread in hours, minutes, W.
HABITS: Final = (
    ((6.8, 1.0), (8.5, 1.0), 0.4, 20, 1800),  # breakfast
    ((7.1, 1.0), (9.0, 1.0), 0.4, 60, 400),  # morning lights
    ((12.5, 0.35), (12.5, 0.9), 0.5, 40, 1600),  # lunch
    ((18.6, 0.9), (18.6, 0.9), 0.7, 50, 2200),  # dinner
    ((20.0, 1.0), (20.0, 1.0), 1.0, 150, 450),  # evening lights
    ((21.0, 0.6), (21.0, 0.6), 0.6, 90, 1300),  # dishes
    ((17.5, 0.55), (10.0, 0.55), 1.5, 80, 1400),  # washing
    ((14.0, 0.25), (14.0, 0.25), 2.0, 60, 2000),  # drying
    *(((hour, 0.5), (hour, 0.5), 0.5, 8, 1800) for hour in range(8, 22)),  # kettle and the like
)


def home_entries(**changes: Mapping[str, Any]) -> dict[str, Any]:
    """The home's ``ems`` configuration. `changes` adds or overrides attributes, by part."""
    parts = {f"{ROOT}.{name}": {**HOME.get(name, {}), **changes.get(name, {})} for name in {**HOME, **changes}}
    return {ROOT: {"dest": "home.energy", "zone": ZONE}, **parts}


def home_site(**changes: Mapping[str, Any]) -> Site:
    """The site that :func:`home_entries` describes. Raises ValueError."""
    entries = {Path.parse(path): value for path, value in home_entries(**changes).items()}
    site, problems = read_site(Config(Path.parse(ROOT), entries))
    if site is None:
        raise ValueError(str(problems[0]))
    return site


def prices_known_until(now: float, zone: ZoneInfo | None) -> float:
    """The end of the published prices. Those for tomorrow appear at 13:00."""
    clock = datetime.fromtimestamp(now, zone)
    return clock.replace(hour=0, minute=0, second=0).timestamp() + DAY_S * (2 if clock.hour >= 13 else 1)


def _bump(hour: float, centre: float, width: float) -> float:
    return math.exp(-(((hour - centre) / width) ** 2))


def _summer(day: datetime) -> float:
    """0 at the turn of the year, 1 in early July."""
    return (1 - math.cos(2 * math.pi * day.timetuple().tm_yday / 365)) / 2


class Scenario:
    """Covers `days` from `start`, plus three weeks before (from `origin`) and three days after. Powers are in W."""

    def __init__(self, seed: int, days: int = 30, tariff: str = "hourly", start: float | None = None) -> None:
        zone = ZoneInfo(ZONE)
        self.seed: Final = seed
        self.start: Final = datetime(2026, (seed - 1) % 12 + 1, 1, tzinfo=zone).timestamp() if start is None else start
        self.origin: Final = self.start - HISTORY_DAYS * DAY_S
        self.end: Final = self.start + days * DAY_S
        steps = range((HISTORY_DAYS + days + 3) * STEPS_A_DAY)
        self._clocks: Final = [datetime.fromtimestamp(self.origin + step * STEP_S, zone) for step in steps]
        self._noons: Final = self._clocks[STEPS_A_DAY // 2 :: STEPS_A_DAY]
        self._clearness: Final = list(self._weather(Random(f"weather {seed}")))
        self.pv: Final = list(self._sunshine(Random(f"clouds {seed}")))
        self.load: Final = self._household(Random(f"household {seed}"))
        spot = list(self._spot(Random(f"market {seed}")))
        self.buy = [max(1.19 * price + 0.165, 0.005) for price in spot]
        if tariff in ("night", "fixed"):
            self.buy = [0.20 if tariff == "night" and clock.hour < 5 else 0.32 for clock in self._clocks]
        self.sell: Final = spot if tariff == "spot" else [0.08] * len(spot)

    def index(self, time: float) -> int:
        """The step at a time. After the last one the scenario repeats."""
        return int((time - self.origin) // STEP_S) % len(self.pv)

    def has_car(self, time: float) -> bool:
        """The car is out from 7:00 to 17:00 on working days."""
        clock = self._clocks[self.index(time)]
        return clock.weekday() >= 5 or not 7 <= clock.hour < 17

    def weather_forecast(self, now: float) -> dict[str, Any]:
        """Daily clearness in percent, issued every six hours: off by 15 % today and by 7 % more each day ahead."""
        today = self.index(now) // STEPS_A_DAY
        errors = Random(f"forecast {self.seed} {int(now // (6 * HOUR_S))}")
        days = enumerate(self._clearness[today : today + 3])
        values = [100 * clamp(true * errors.gauss(1, 0.15 + 0.07 * ahead), 0.05, 1) for ahead, true in days]
        return {"start": now - (now - self.origin) % DAY_S, "step": DAY_S, "values": values}

    def outlook(self, now: float) -> dict[str, Any]:
        """The prices and the weather forecast that are published at this time."""
        prices = {"buy": self._price_curve(self.buy, now), "sell": self._price_curve(self.sell, now)}
        return {**prices, "clearness": self.weather_forecast(now)}

    def history(self) -> Iterator[tuple[int, dict[str, float]]]:
        """The quarter hours before the start, as ``ems`` would have reported them."""
        for time in range(int(self.origin), int(self.start), QUARTER_S):
            first, end = self.index(time), self.index(time + QUARTER_S)
            pv, load = (sum(watts[first:end]) * STEP_S / HOUR_S / 1000 for watts in (self.pv, self.load))
            yield time // QUARTER_S, {"pv": pv, "load": load, "buy": self.buy[first], "sell": self.sell[first]}

    def _price_curve(self, prices: list[float], now: float) -> dict[str, Any]:
        start = now - now % HOUR_S
        hours = range(int(start), int(prices_known_until(now, ZoneInfo(ZONE))), HOUR_S)
        return {"start": start, "step": HOUR_S, "values": [round(prices[self.index(hour)], 4) for hour in hours]}

    def _weather(self, random: Random) -> Iterator[float]:
        clearness = 0.5
        for noon in self._noons:
            fresh = random.betavariate(1.1, 0.9 + 1.1 * max(1 - 2 * _summer(noon), 0))
            clearness = clamp(0.45 * clearness + 0.55 * fresh + random.gauss(0, 0.05), 0.05, 1)
            yield clearness

    def _sunshine(self, random: Random) -> Iterator[float]:
        """Fronts pass in three hours, single clouds in forty minutes."""
        cloud = front = next_front = 0.0
        memory = math.exp(-STEP_S / 2400)
        front_steps = 3 * HOUR_S // STEP_S
        for step in range(len(self._clocks)):
            if step % front_steps == 0:
                front, next_front = next_front, random.gauss(0, 0.25)
            cloud = memory * cloud + random.gauss(0, math.sqrt(1 - memory**2))
            day = self._clearness[step // STEPS_A_DAY]
            slow = front + (next_front - front) * (step / front_steps % 1)
            clear = PEAK * clear_sky(self.origin + (step + 0.5) * STEP_S, PLACE, tilt=30, azimuth=180)
            yield clear * clamp(day * (1 + slow + (1 - day) * cloud), 0.03, 1.05)

    def _household(self, random: Random) -> list[float]:
        load = [220 + 60 * math.sin((clock.hour - 15) * math.pi / 12) for clock in self._clocks]
        for noon in self._noons:
            if random.random() < 0.06:  # the house is empty
                continue
            for working_day, weekend, spread, minutes, power in HABITS:
                hour, probability = weekend if noon.weekday() >= 5 else working_day
                if random.random() < probability:
                    begin = self.index(noon.timestamp() + (random.gauss(hour, spread) - noon.hour) * HOUR_S)
                    end = begin + max(int(random.gauss(minutes, minutes / 5) * 60 / STEP_S), 1)
                    drawn = power * random.uniform(0.8, 1.2)
                    load[begin:end] = [before + drawn for before in load[begin:end]]
        return load

    def _spot(self, random: Random) -> Iterator[float]:
        """Hourly prices with a morning and an evening peak, lowered by sun, wind and weekends."""
        wind = 0.0
        for day, noon in enumerate(self._noons):
            wind = 0.7 * wind + random.gauss(0, 0.025)
            summer = _summer(noon)
            sun = min(0.02 + 0.14 * summer, 0.11) * clamp(random.gauss(0.3 + self._clearness[day] / 2, 0.1), 0, 1.2)
            weekend = 0.02 if noon.weekday() >= 5 else 0
            for clock in self._clocks[day * STEPS_A_DAY : (day + 1) * STEPS_A_DAY]:
                hour = clock.hour + 0.5
                demand = 0.085 + 0.045 * _bump(hour, 8, 1.6) + 0.075 * _bump(hour, 19.3, 2) - 0.02 * _bump(hour, 3, 2.5)
                yield (1.15 - 0.35 * summer) * demand - sun * _bump(hour, 13.3, 2.6) - wind - weekend
