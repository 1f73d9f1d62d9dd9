"""Damps a forecast that swings back and forth from one issue to the next. Pure.

The revisions of a good forecast cannot be predicted. If they tend to return to the mean of earlier issues, part of each
issue is noise, and that mean (a time-lagged ensemble) is the better estimate. The tendency is measured by regression,
so a forecast without it passes unchanged.
"""

from __future__ import annotations

from typing import Final

import numpy as np

from kvagents.energy.schedule.milp import Array
from kvagents.framework.control import clamp

ISSUE_DECAY: Final = 0.75
"""The weight of an issue in the mean, relative to the next one."""
REGRESSION_DECAY: Final = 0.98


class Revisions:
    """The successive issues of one forecast, each `length` quarter hours long."""

    def __init__(self, length: int) -> None:
        self._now = 0
        self._state = np.full((3, length), np.nan)
        """By quarter hour: the latest issue, the mean of all issues, and their total weight."""
        self._covariance = self._variance = 0.0

    def damp(self, now: int, forecast: Array) -> Array:
        """Record the forecast from quarter hour `now` on, and return the best estimate."""
        elapsed = now - self._now
        state = np.full_like(self._state, np.nan)
        if 0 <= elapsed < len(forecast):
            state[:, : len(forecast) - elapsed] = self._state[:, elapsed:]
        latest, mean, weight = state
        revision = forecast - latest
        if (np.abs(revision) > 1e-6).any():
            pull = np.where(np.isnan(revision), 0, mean - latest)
            self._covariance = REGRESSION_DECAY * self._covariance + float(np.nansum(pull * revision))
            self._variance = REGRESSION_DECAY * self._variance + float(pull @ pull)
            weight = ISSUE_DECAY * weight + 1
            mean = mean + (forecast - mean) / weight
        is_new = np.isnan(revision)
        mean, weight = np.where(is_new, forecast, mean), np.where(is_new, 1, weight)
        self._now = now
        self._state = np.array([forecast, mean, weight])
        share = clamp(self._covariance / self._variance, 0, 1) if self._variance else 0
        return np.asarray(forecast + share * (mean - forecast))
