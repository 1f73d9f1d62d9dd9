"""Finds out whether a wallbox has exceeded its limit between a restart and its connection. Pure.

Some firmware resumes at full current after a power cut, and applies no profile until a server has accepted its boot.
That shows in its queued or first readings, in its total, or in its status. The agent may have lost its power too, so
what came before is taken from the tree.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from datetime import datetime
from typing import Final

from kvagents.framework.control import finite
from kvagents.ocpp.judging import GRACE_S, TOLERANCE, TOLERANCE_A
from kvagents.ocpp.messages import VOLTAGE
from kvnode.client import Reading

TOLERANCE_KWH: Final = 0.1
"""A car may take this much between the last reading and a pause."""


@dataclass(frozen=True, slots=True)
class Before:
    """The last that was known of a wallbox. `energy` is None unless it was read under this `limit`."""

    state: str
    limit: float
    energy: float | None = None
    energy_age_s: float = 0.0


@dataclass(slots=True)
class Evidence:
    """The reports of a wallbox on one connection, including those from its queue."""

    has_booted: bool = False
    peak_current: float = 0.0
    energy: float | None = None
    states: set[str] = field(default_factory=set)


def known_before(
    state: Reading, limit: Reading | None, energy: Reading | None, *, safe_current: float, now: datetime
) -> Before:
    """Interpret a wallbox's last values in the tree. Both its last limit and the safe current were allowed."""
    allowed = safe_current if limit is None else max(safe_current, finite(limit.value) or 0.0)
    if energy is None or now < energy.time:
        return Before(state.value, allowed)
    is_under_limit = limit is None or (energy.time - limit.time).total_seconds() > GRACE_S
    if state.value == "Charging" and not is_under_limit:
        return Before(state.value, allowed)
    return Before(state.value, allowed, finite(energy.value), (now - energy.time).total_seconds())


def excess(before: Before, evidence: Evidence, *, offered: float, connected_s: float, phases: int) -> str:
    """Describe how the limit was exceeded, or return "". `offered` is the highest limit on this connection."""
    if not evidence.has_booted:
        return ""
    highest = max(before.limit, offered)
    if evidence.peak_current > highest * TOLERANCE + TOLERANCE_A:
        return f"gave {evidence.peak_current:.0f} A"
    if before.energy is not None and evidence.energy is not None:
        ampere_hours = (before.limit * before.energy_age_s + highest * connected_s) / 3600
        allowed_kwh = ampere_hours * phases * VOLTAGE / 1000
        charged_kwh = evidence.energy - before.energy
        if charged_kwh > allowed_kwh * TOLERANCE + TOLERANCE_KWH:
            return f"charged {charged_kwh:.1f} kWh"
    if not highest and before.state == "SuspendedEVSE" and "Charging" in evidence.states:
        return "charged"
    return ""
