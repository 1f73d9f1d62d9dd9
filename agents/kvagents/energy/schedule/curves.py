"""Prices and forecasts as the tree holds them: a number, or ``{"start": TIME, "step": 900, "values": [...]}``."""

from __future__ import annotations

from typing import Final

import numpy as np

from kvagents.energy.schedule.forecast import HORIZON
from kvagents.energy.schedule.milp import Array
from kvagents.energy.times import QUARTER_S, timestamp
from kvagents.framework import shown
from kvagents.framework.control import finite

MAX_VALUES: Final = 10_000
_SAMPLES: Final = 3
"""Samples per quarter hour, so that five-minute prices are averaged."""


def by_quarter(value: object, now: int) -> Array:
    """The value in each quarter hour from `now` on, NaN where it has none. Raises ValueError."""
    if value is None or finite(value) is not None:
        return np.full(HORIZON, finite(value), float)
    if not isinstance(value, dict) or not isinstance(values := value.get("values"), list):
        raise ValueError(f"expected a number or a map with start, step and values, not {shown(value)}")
    start, step = timestamp(value.get("start")), finite(value.get("step"))
    if start is None:
        raise ValueError(f"start must be a time such as 2026-03-01T00:00+01:00, not {shown(value.get('start'))}")
    if step is None or step < 60:
        raise ValueError(f"step must be 60 seconds or more, not {shown(value.get('step'))}")
    if len(values) > MAX_VALUES or any(one is not None and finite(one) is None for one in values):
        raise ValueError(f"values must be at most {MAX_VALUES} numbers or nulls")
    times = (now + (np.arange(HORIZON * _SAMPLES) + 0.5) / _SAMPLES) * QUARTER_S
    places = np.clip((times - start) // step, -1, len(values)).astype(int)
    return np.asarray(np.array([*values, None], float)[places].reshape(HORIZON, _SAMPLES).mean(1))
