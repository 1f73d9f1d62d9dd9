"""Inputs and results of a device controller in one cycle. Pure."""

from __future__ import annotations

import math
from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import Enum, auto
from typing import Any

from kvagents.energy.plan import Advice, Slot
from kvagents.energy.site import SiteDevice
from kvagents.energy.tracking import Comparison
from kvagents.framework.control import Image
from kvnode.core.path import Path


@dataclass(frozen=True, slots=True)
class HiddenSun:
    """An estimate of the PV `power` that is being throttled, and what running consumers should try on top, in W."""

    power: float = 0.0
    car_step: float = 0.0
    battery_step: float = 0.0


class BootClock(Enum):
    """Says whether the wall clock can tell how long the host was off."""

    AWAITED = auto()
    """The host has just booted, and waits for its time server."""
    UNCONFIRMED = auto()
    """That wait has ended in this cycle, without an answer."""
    ACCEPTED = auto()


@dataclass(frozen=True, slots=True)
class Situation:
    """The inputs of one cycle. `now` is monotonic time and `wall` Unix time, both in seconds.

    `demand` is the battery power that would make the grid zero. Where it is None, `blind` says why. `battery` is
    the measured power. `slack_s` is how far the devices' own readings may be behind, and `clipped` the battery power
    above which PV would be clipped.
    """

    image: Image
    now: float
    wall: float
    dt_s: float
    mode: str
    grid: float | None
    demand: float | None
    blind: str
    pv: float
    import_limit: float
    feed_limit: float
    slot: Slot | None
    advice: Advice
    advice_reason: str
    battery: float = 0.0
    slack_s: float = 0.0
    clipped: float = math.inf
    buy: float | None = None
    sell: float | None = None
    is_dimmed: bool = False
    jump_s: float = 0.0
    """How far the wall clock has jumped since the last cycle."""
    battery_keeps_car: bool = False
    battery_starts_car: bool = False
    hidden: HiddenSun = field(default_factory=HiddenSun)
    on_trial: frozenset[str] = frozenset()
    """The parts whose commands a trial holds back."""
    clock: BootClock = BootClock.ACCEPTED


@dataclass(frozen=True, slots=True)
class Order:
    """The setpoints of one device; those left out are released. `problem` becomes an error record."""

    part: SiteDevice
    state: str
    reason: str
    setpoints: Mapping[Path, Any] = field(default_factory=dict)
    details: Mapping[str, Any] = field(default_factory=dict)
    problem: bool = False
    fault: str = ""
    """The lost reading that has put the device into a safe state."""
    comparison: Comparison | None = None
    """The device's reading, and what this order allows it to be. None if that cannot be told."""
    rests: Mapping[Path, Any] = field(default_factory=dict)
    """The value that each setpoint takes when it is released, unless it has a ``fail_safe``."""


class Timer:
    """Measures how long a condition has been true."""

    def __init__(self) -> None:
        self._since = math.inf

    def held_s(self, condition: bool, now: float) -> float:
        """The time since the condition became true; negative while it is false."""
        self._since = min(self._since, now) if condition else math.inf
        return now - self._since


def fault_of(part: SiteDevice, signal: str, image: Image) -> str:
    """Describe why an input is unknown."""
    return f"{part.paths[signal]} is {image.fault(part.key(signal))}"
