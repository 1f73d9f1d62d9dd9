"""Words the errors for the safe states of a cycle. Pure."""

from __future__ import annotations

import math
from collections.abc import Iterator, Sequence
from typing import Final

from kvagents.energy.ems.situation import Order, Situation, fault_of
from kvagents.energy.site import Grid, Pv, Site
from kvagents.framework.control import finite

SITE: Final = ""
"""Stands in for the name of a part, in an error of the whole site."""
DUSK: Final = 0.02
"""An inverter that falls silent below this share of its peak power has gone to sleep."""


def safe_states(site: Site, now: Situation, orders: Sequence[Order]) -> dict[str, str]:
    """Return the errors by the names of their parts. A cause that several parts share is reported for the first."""
    errors = {}
    causes = set()
    for order in orders:
        cause = order.reason if order.problem else order.fault
        if order.problem or (cause and cause not in causes):
            causes.add(cause)
            errors[order.part.name] = f"{order.part.name} {_worded(order.state)}: {cause}"
    if now.mode == "off":
        return errors
    for array in site.all(Pv):
        if is_lost(array, now):
            errors[array.name] = f"{array.name} counts as 0 W: {fault_of(array, 'power', now.image)}"
    errors[site.grid.name] = "; ".join(_operator_faults(site.grid, now))
    return {name: message for name, message in errors.items() if name not in now.on_trial}


def _worded(state: str) -> str:
    """The agent knows that it has paused or released a device, but not that one runs."""
    return f"should be {state}" if state.startswith(("running", "charging")) else state


def is_lost(array: Pv, now: Situation) -> bool:
    """Return True if an array's power is unknown, unless its inverter has gone to sleep."""
    last = finite(now.image.last(array.key("power")))
    is_asleep = last is not None and abs(last) < DUSK * array.peak
    return array.power(now.image) is None and not is_asleep


def _operator_faults(grid: Grid, now: Situation) -> Iterator[str]:
    image = now.image
    for signal, fallback, flow, limit in (
        ("limit.import", grid.import_fallback, "import", now.import_limit),
        ("limit.feed", grid.feed_fallback, "feed-in", now.feed_limit),
    ):
        is_expected = grid.key(signal) in image or math.isfinite(fallback)
        if is_expected and image.number(grid.key(signal), 0) is None:
            state = f"limited to {limit:.0f} W" if math.isfinite(limit) else "not limited"
            yield f"{flow} is {state}: {fault_of(grid, signal, image)}"
    if image.flag(grid.key("dimmed")) is None and (now.is_dimmed or grid.key("dimmed") in image):
        yield f"the connection stays {'dimmed' if now.is_dimmed else 'undimmed'}: {fault_of(grid, 'dimmed', image)}"
