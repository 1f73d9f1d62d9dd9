"""Plans the battery under forecast errors, by stochastic dynamic programming. Pure.

The optimiser trusts its forecast, so it buys the last kWh for a gain of a cent although a little more sun would waste
it. Averaging over scenarios that are each planned with hindsight is biased too: each scenario counts on buying exactly
what it lacks at the last moment. Here a decision depends only on what is known when it is made.

The state is the battery's charge and the weather, a Markov chain from duller to brighter than forecast. Appliances and
single clouds add independent noise. One backward pass gives the expected marginal value of a stored kWh in each state.
Costs are convex, so no search is needed: before a slot, that value is either the price at which the battery trades, or
the value after the slot at the charge that its action leads to.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final, NamedTuple

import numpy as np
from numpy.lib.stride_tricks import sliding_window_view

from kvagents.energy.plan import MARGIN
from kvagents.energy.schedule.milp import Array
from kvagents.energy.schedule.problem import Problem
from kvagents.framework.control import clamp

LEVELS: Final = 64
"""The usable capacity is divided into this many steps."""
WEATHER: Final = np.arange(-2, 3)
"""The weather states, in standard deviations of the PV forecast."""
WEATHER_MEMORY_H: Final = 3.5
MORNING_H: Final = 1.5
"""The time constant with which the first daylight reveals a day's weather."""
LOAD_NOISE: Final = np.array([-0.6, -0.6, -0.5, -0.4, 0.0, 2.1])
"""Equally likely load errors, in standard deviations. They are skewed, because appliances are mostly off."""
CLOUD_NOISE: Final = np.array([0.3, -0.3, 0.2, -0.2, 0.0, 0.0])
"""The PV errors that go with them, as shares of the PV power."""
NOISE_H: Final = 0.5
"""How long such an error lasts. Noise is scaled so that it adds up to the same spread for any length of slot."""
_GOLDEN_RATIO: Final = (1 + 5**0.5) / 2

# The Ehrenfest chain is a discrete process that reverts to its mean. With five states, its variance is 1.
_GENERATOR: Final = (np.diag([4, 3, 2, 1], 1) + np.diag([1, 2, 3, 4], -1) - 4 * np.eye(5)) / 2
_RATES, _MODES = (part.real for part in np.linalg.eig(_GENERATOR))  # NumPy 2.5 returns them as complex numbers
_INVERSE_MODES: Final = np.linalg.inv(_MODES)


class SlotDecision(NamedTuple):
    """One slot, as in :class:`Solution`."""

    grid: float
    battery: float
    stored: float
    value: float


def _transitions(problem: Problem) -> Array:
    """The weather's transition matrix into each slot. Nothing is learned about the weather at night."""
    daylight = problem.hours * (problem.pv > 0)
    total = np.cumsum(daylight)
    today = total - np.maximum.accumulate(np.where(daylight, 0, total))
    elapsed = daylight / WEATHER_MEMORY_H + np.exp((daylight - today) / MORNING_H) - np.exp(-today / MORNING_H)
    return np.asarray(_MODES * np.exp(_RATES * elapsed[:, None, None]) @ _INVERSE_MODES)


class Hedge:
    """The battery's part of a problem. `flexible` is the planned power of all consumers in each slot."""

    def __init__(self, problem: Problem, flexible: Array | float = 0.0) -> None:
        self._problem: Final = problem
        self._load: Final = problem.load + flexible
        self._level_kwh: Final = (problem.hardware.full - problem.hardware.reserve) / LEVELS
        battery, inverter, wear = problem.hardware.losses
        buy, sell = problem.buy, np.clip(problem.sell, 0, problem.buy)
        self._thresholds: Final = np.array(
            [
                (sell * inverter - wear) * battery,
                sell * inverter / battery,
                (buy * inverter - wear) * battery,
                buy / inverter / battery,
            ]
        )
        """The values above which the battery stops selling, stores PV, holds its charge, and charges from the grid."""
        self._values: Final = self._marginal_values()

    def _draws(self, pv: Array, load: Array) -> Array:
        """The energy taken from the cells by each action, in ascending order: charge, hold, feed in, sell."""
        hardware = self._problem.hardware
        battery, inverter, _ = hardware.losses
        zero = load / inverter - pv
        fuse = load - hardware.import_max
        lowest = np.maximum(np.maximum(fuse * inverter, fuse / inverter), -hardware.inverter) - pv
        highest = np.minimum((load + hardware.feed_max) / inverter, hardware.inverter) - pv
        wishes = np.array([lowest, np.minimum(zero, 0), np.maximum(zero, 0), highest])
        power = wishes.clip(lowest, highest).clip(-hardware.power, hardware.power)
        return np.asarray(np.maximum(power / battery, power * battery) * self._problem.hours)

    def _outcomes(self) -> tuple[Array, Array]:
        """The levels drawn, by slot, action and outcome; and by slot and outcome, the price of self-consumption."""
        problem = self._problem
        scale = np.sqrt(NOISE_H / self._problem.hours)
        spread = np.minimum(problem.load_error * scale, problem.load / -LOAD_NOISE.min())
        load = self._load + spread * LOAD_NOISE[:, None]
        pv = np.maximum(problem.pv + problem.pv_error * WEATHER[:, None, None], 0) * (1 + scale * CLOUD_NOISE[:, None])
        draws = self._draws(pv, load).reshape(4, -1, len(scale))
        # Rounding is dithered, or a base load of less than half a level per slot would vanish.
        dither = np.arange(draws.shape[1])[:, None] / len(LOAD_NOISE) + np.arange(len(scale)) * _GOLDEN_RATIO
        levels = np.floor(draws / self._level_kwh + dither - np.floor(dither)).clip(-LEVELS, LEVELS).astype(int)
        prices = np.where(draws[2] > 0, self._thresholds[2], self._thresholds[1])
        return levels.transpose(2, 0, 1), prices.T.astype(np.float32)

    def _marginal_values(self) -> Array:
        """The value of one more kWh at the end of each slot, by level, if the weather is as forecast until then."""
        problem = self._problem
        samples = len(LOAD_NOISE)
        drawn, prices = self._outcomes()
        selling, _, _, buying = self._thresholds.tolist()
        weights = (_transitions(problem) / samples).astype(np.float32).repeat(samples, 2)
        # Padding enforces the battery's range: a kWh beats every price below it, and is worth nothing above it.
        padded = np.zeros((len(WEATHER), 3, LEVELS), np.float32)
        padded[:, 0], padded[:, 1] = max(*buying, problem.end_value), problem.end_value
        after = padded[:, 1]
        shifted = sliding_window_view(padded.reshape(-1), LEVELS)
        offsets = (3 * np.arange(len(WEATHER)).repeat(samples) + 1) * LEVELS - drawn
        values = np.empty((len(drawn), LEVELS))
        for slot in reversed(range(len(drawn))):
            values[slot] = after[len(WEATHER) // 2]
            charged, held, fed, sold = shifted[offsets[slot]]
            before = np.maximum(np.minimum(sold, selling[slot]), fed)
            before = np.maximum(np.minimum(before, prices[slot, :, None]), held)
            after[:] = weights[slot] @ np.maximum(np.minimum(before, buying[slot]), charged)
        return values

    def steps(self) -> Iterator[SlotDecision]:
        """Follow the plan's rule as if the forecast came true. Slots are computed on demand."""
        problem = self._problem
        hardware = self._problem.hardware
        stored = self._problem.stored
        losses = hardware.losses
        draws = self._draws(problem.pv, self._load)
        margins = np.array([-1, -1, 1, 1]) * MARGIN / losses.battery / losses.inverter
        edges = np.concatenate([[-np.inf], hardware.reserve + self._level_kwh * np.arange(1, LEVELS), [np.inf]])
        for slot, (hours, values) in enumerate(zip(problem.hours, self._values, strict=True)):
            sell_to, store_to, hold_at, charge_to = edges[
                (values[:, None] > self._thresholds[:, slot] + margins).sum(0)
            ]
            fullest, held, fed, emptiest = stored - draws[:, slot]
            usual = fed if fed < stored else held
            target = clamp(clamp(usual, min(stored, hold_at), max(stored, store_to)), charge_to, sell_to)
            target = clamp(clamp(target, emptiest, fullest), min(hardware.reserve, stored), max(hardware.full, stored))
            drawn = (stored - target) / hours
            stored = target
            battery = round(min(drawn * losses.battery, drawn / losses.battery), 4)
            grid = self._load[slot] - losses.to_ac(min(problem.pv[slot] + battery, hardware.inverter))
            value = values[np.searchsorted(edges, usual, "right") - 1]
            yield SlotDecision(max(grid, 0 if problem.sell[slot] < 0 else -hardware.feed_max), battery, stored, value)
