"""Forecasts of load, PV and prices from the site's own past. Pure. Arrays are by quarter hour; NaN is unknown."""

from __future__ import annotations

from collections.abc import Callable
from functools import lru_cache
from typing import Final

import numpy as np

from kvagents.energy.schedule.milp import Array
from kvagents.energy.schedule.revisions import Revisions
from kvagents.energy.site import Pv, Site
from kvagents.energy.sun import clear_sky
from kvagents.energy.times import QUARTER_S, moment
from kvagents.energy.times import QUARTERS_A_DAY as DAY
from kvagents.framework import Failed
from kvagents.framework.control import clamp

HORIZON: Final = 2 * DAY
KEPT_DAYS: Final = 32
LOAD_DAYS: Final = 28
PV_DAYS: Final = 28
PRICE_DAYS: Final = 7
RECORDED: Final = ("pv", "load", "buy", "sell", "import", "throttled")
DEFAULT_LOAD: Final = 0.4
DEFAULT_CLEARNESS: Final = 0.5
PV_ERROR: Final = 0.2
"""The standard deviation of a PV forecast, as a share of the clear sky. It is the same for dull and sunny days."""
EMPTY_SHARE: Final = 0.25
"""A house with less than this share of its usual activity seems empty."""
_AHEAD_MIN: Final = 15 * np.arange(HORIZON) + 7.5
LOAD_SMOOTHING: Final = np.array([1, 2, 3, 2, 1]) / 9
LOAD_PERSISTENCE: Final = 0.6 * np.exp(-_AHEAD_MIN / 45)
DAY_ERROR: Final = 0.17
"""The standard deviation of a whole day's clearness. A weather forecast is taken to leave a third of it."""
DAY_PERSISTENCE: Final = 0.35
"""The share of a day's deviation from the usual clearness that carries over to the next day."""
_LAG_H: Final = np.arange(DAY + HORIZON) / 4
CLOUD_CORRELATION: Final = 0.7 * np.exp(-_LAG_H / 0.8) + 0.3 * np.exp(-_LAG_H / 2.5)
"""By lag in quarter hours: single clouds pass within an hour, and fronts within a few."""
_UNKNOWN_DAY: Final = np.full(DAY, np.nan)


def _window(day_of: Callable[[int], Array], start: int, end: int) -> Array:
    days = np.concatenate([day_of(day) for day in range(start // DAY, end // DAY + 1)])
    return days[start % DAY :][: end - start]


def _means(groups: Array, values: Array, fallback: Array) -> Array:
    """The mean of the known values in each group, or its `fallback`."""
    known = ~np.isnan(values)
    size = len(fallback)
    counts = np.bincount(groups[known], minlength=size)
    return np.where(counts, np.bincount(groups[known], values[known], size) / np.maximum(counts, 1), fallback)


def _clearness(pv: Array, clear: Array, prior: float, weight: float) -> float:
    """Yield against clear sky. `prior` counts as much as `weight` of clear-sky yield."""
    known = ~np.isnan(pv)
    return float((pv[known].sum() + prior * weight) / (clear[known].sum() + weight))


def _habit_groups(local: Array) -> Array:
    """Number the quarter hours of a working day, and then those of a day at the weekend."""
    is_weekend = (local // DAY + 3) % 7 >= 5  # 1970 began on a Thursday
    return np.asarray(local % DAY + DAY * is_weekend)


def _base_load(groups: Array, load: Array) -> Array:
    """The lowest known load in each group."""
    lowest = np.full(2 * DAY, np.nan)
    np.fmin.at(lowest, groups, load)
    return lowest


def _without_absences(load: Array, local: Array) -> Array:
    """Blank the days on which the house was empty, unless it has been empty ever since."""
    groups = _habit_groups(local)
    days = local // DAY - local[0] // DAY
    activity = load - _base_load(groups, load)[groups]
    usual = _means(groups, activity, np.zeros(2 * DAY))[groups]
    seen, due = (np.bincount(days, np.where(np.isnan(load), 0, power)) for power in (activity, usual))
    judged = np.flatnonzero(due[:-1] > 0)  # the last day may not be over
    if not len(judged):
        return load
    shares = seen[judged] / due[judged]
    is_empty = shares < EMPTY_SHARE * np.median(shares)
    return np.where(np.isin(days, judged[is_empty]) & (days < judged[~is_empty][-1]), np.nan, load)


def _occupancy(so_far: Array, usual: Array) -> float:
    """The share of a day's `usual` activity to expect. It falls once under a quarter of what was due has happened."""
    due = usual[: len(so_far)][~np.isnan(so_far)].sum()
    if due <= 0:
        return 1.0
    confidence = clamp(8 * due / usual.sum() - 0.5, 0, 1)
    return 1 - confidence * clamp(1 - np.nansum(so_far) / due / EMPTY_SHARE, 0, 1)


def _pv_correction(actual: Array, assumed: Array, clear: Array, day_error: float) -> tuple[float, Array]:
    """Split today's error in clearness into a part that lasts all day, and one that fades with each quarter hour.

    This is Gaussian process regression. Powers are shares of the peak; `day_error` is the lasting part's prior spread.
    """
    seen = np.flatnonzero((clear > 0.02) & ~np.isnan(actual - assumed))
    ages, errors = len(actual) - seen, (actual - assumed)[seen] / clear[seen]
    level = _clearness(actual, clear, DEFAULT_CLEARNESS, 1)
    clouds = clamp(0.7 * level, 0.05, 0.25) ** 2 * CLOUD_CORRELATION  # an overcast sky is steady
    noise = np.diag((0.01 / clear[seen]) ** 2)  # a low sun says little
    weights = np.linalg.solve(day_error**2 + clouds[np.abs(ages[:, None] - ages)] + noise, errors)
    return day_error**2 * float(weights.sum()), clouds[np.arange(HORIZON)[:, None] + ages] @ weights


class Forecaster:
    """Remembers a month of quarter hours. Habits follow the local clock, also on days of 23 and 25 hours."""

    def __init__(self, site: Site, place: tuple[float, float]) -> None:
        self._zone: Final = site.zone
        self._place: Final = place
        self._arrays: Final = site.all(Pv)
        self._peak: Final = sum(array.peak for array in self._arrays) / 1000
        self._days: Final[dict[str, dict[int, Array]]] = {name: {} for name in (*RECORDED, "weather")}
        self._revisions = Revisions(HORIZON)
        self._local_day: Final = lru_cache(2 * KEPT_DAYS)(self._compute_local)
        self._clear_day: Final = lru_cache(2 * KEPT_DAYS)(self._compute_clear)

    def take_over(self, earlier: Forecaster) -> None:
        """Take the history of the site before an edit."""
        self._days.update(earlier._days)
        self._revisions = earlier._revisions

    def record(self, name: str, quarter: int, value: float) -> None:
        """Remember a mean power in kW, a price, or a percentage."""
        days = self._days[name]
        day = quarter // DAY
        if day not in days:
            days[day] = _UNKNOWN_DAY.copy()
            if len(days) > KEPT_DAYS + 1:
                del days[max(days, key=lambda other: abs(other - day))]
        days[day][quarter % DAY] = value

    def past(self, name: str, start: int, end: int) -> Array:
        """The recorded values from quarter hour `start` up to `end`."""
        return _window(lambda day: self._days[name].get(day, _UNKNOWN_DAY), start, end)

    def local(self, start: int, end: int) -> Array:
        """The quarter hours from `start` up to `end`, numbered in local time."""
        return _window(self._local_day, start, end)

    def clear(self, start: int, end: int) -> Array:
        """PV power under a clear sky."""
        return _window(self._clear_day, start, end)

    def load(self, now: int) -> Array:
        """The mean of each quarter hour on working days or weekends, plus a fading part of the present deviation."""
        start = now - LOAD_DAYS * DAY
        past = self.past("load", start, now)
        local = self.local(start, now + HORIZON)
        if np.isnan(past).all():
            return np.full(HORIZON, DEFAULT_LOAD)
        groups = _habit_groups(local)
        at_home = _without_absences(past, local[:-HORIZON])
        any_day = _means(local[:-HORIZON] % DAY, at_home, np.full(DAY, np.nanmean(at_home)))
        means = _means(groups[:-HORIZON], at_home, np.tile(any_day, 2))
        # The base load recurs every day. Activity on top of it varies in time, and stops when nobody is at home.
        lowest = np.fmin(means, _base_load(groups[:-HORIZON], past))
        recent = groups[-HORIZON - DAY :]
        is_today = local[-HORIZON - DAY :] // DAY == local[-HORIZON] // DAY
        base = lowest[recent]
        activity = np.convolve((means - lowest)[recent], LOAD_SMOOTHING, "same")
        activity[is_today] *= _occupancy((past[-DAY:] - base[:DAY])[is_today[:DAY]], activity[is_today])
        usual = (base + activity)[DAY - 1 :]
        deviation = 0 if np.isnan(past[-1]) else past[-1] - usual[0]
        return np.asarray(np.maximum(usual[1:] + deviation * LOAD_PERSISTENCE, 0))

    def load_error(self, now: int) -> Array:
        """The standard deviation of the load at each time of day."""
        start = now - LOAD_DAYS * DAY
        zeros = np.zeros(DAY)
        past = self.past("load", start, now)
        clock = self.local(start, now + HORIZON) % DAY
        variance = _means(clock[:-HORIZON], past**2, zeros) - _means(clock[:-HORIZON], past, zeros) ** 2
        return np.asarray(np.sqrt(np.maximum(variance, 0))[clock[-HORIZON:]])

    def weather(self, now: int, published: Array) -> Array:
        """Damp an external PV forecast, and record it for comparison with the yield."""
        damped = self._revisions.damp(now, published)
        self.record("weather", now, damped[0])
        return damped

    def pv(self, now: int, weather: Array) -> Array:
        """The `weather` forecast, or else recent clearness drifting back to the mean, corrected by today's yield."""
        if not self._peak:
            return np.zeros(HORIZON)
        start = now - PV_DAYS * DAY
        past = self._unthrottled(start, now)
        was_clear, clear = self.clear(start, now), self.clear(now, now + HORIZON)
        local = self.local(now, now + HORIZON)
        peak = self._peak
        midnight = len(past) - local[0] % DAY
        days_ahead = local // DAY - local[0] // DAY
        usual = _clearness(past, was_clear, DEFAULT_CLEARNESS, peak)
        yesterday = _clearness(past[midnight - DAY : midnight], was_clear[midnight - DAY : midnight], usual, peak)
        today = usual + DAY_PERSISTENCE * (yesterday - usual)
        carried = DAY_PERSISTENCE**days_ahead
        is_offline = np.isnan(weather)
        expected = np.where(is_offline, clear * (usual + (today - usual) * carried), weather)

        past, was_clear = past[midnight:], was_clear[midnight:]
        assumed = today * was_clear if is_offline[0] else self.past("weather", now - len(past), now)
        day_error = DAY_ERROR if is_offline[0] else DAY_ERROR / 3
        lasting, passing = _pv_correction(past / peak, assumed / peak, was_clear / peak, day_error)
        reach = carried * is_offline if is_offline[0] else days_ahead == 0
        return np.asarray(np.clip(expected + clear * (lasting * reach + passing), 0, 1.2 * peak))

    def _unthrottled(self, start: int, end: int) -> Array:
        """The PV power there would have been. A throttled yield is only a lower bound for it.

        The weather forecast stands in for it, or else the middle between the yield and the clear sky.
        """
        actual, weather = self.past("pv", start, end), self.past("weather", start, end)
        likely = np.where(np.isnan(weather), (actual + self.clear(start, end)) / 2, weather)
        share = np.nan_to_num(self.past("throttled", start, end)) / 100
        return np.asarray(actual + share * np.maximum(likely - actual, 0))

    def pv_error(self, now: int) -> Array:
        """The standard deviation of :meth:`pv`."""
        return PV_ERROR * self.clear(now, now + HORIZON)

    def price(self, name: str, now: int, published: Array) -> Array:
        """The published prices, continued by a week's mean for that time of day. Raises :class:`Failed`."""
        start = now - PRICE_DAYS * DAY
        prices = np.concatenate([self.past(name, start, now), published])
        known = prices[~np.isnan(prices)]
        if not len(known):
            raise Failed("no_prices", f"{name}: no price is known for the past week or the next two days")
        groups = self.local(start, now + HORIZON) % DAY
        usual = _means(groups, prices, np.full(DAY, known.mean()))
        return np.where(np.isnan(published), usual[groups[-HORIZON:]], published)

    def _compute_local(self, day: int) -> Array:
        clocks = (moment((day * DAY + quarter) * QUARTER_S).astimezone(self._zone) for quarter in range(DAY))
        epoch = moment(0).toordinal()
        return np.array([(clock.toordinal() - epoch) * DAY + clock.hour * 4 + clock.minute // 15 for clock in clocks])

    def _compute_clear(self, day: int) -> Array:
        def power(time: float) -> float:
            return sum(one.peak * clear_sky(time, self._place, one.tilt, one.azimuth) for one in self._arrays) / 1000

        return np.array([power((day * DAY + quarter + 0.5) * QUARTER_S) for quarter in range(DAY)])
