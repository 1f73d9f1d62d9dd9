"""The configuration of a battery pack. Pure."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from itertools import pairwise

from kvagents.energy.settings import path_of, required
from kvagents.framework import AttributeProblem, Config
from kvagents.framework.planning.time_attributes import seconds_of
from kvnode.core.path import Path


@dataclass(frozen=True, slots=True)
class Pack:
    """The attributes of ``schema/agent-battery.schema.json``. The defaults suit LiFePO4 cells."""

    at: Path
    sensors: Path
    cells: int
    amp_hours: float
    charge_current: float
    discharge_current: float
    temperatures: int = 1
    positive: str = "discharge"
    current_error: float = 0.1
    high: Sequence[float] = (3.40, 3.58, 3.63)
    low: Sequence[float] = (3.00, 2.90, 2.70)
    charge_temperature: Sequence[float] = (0, 10, 45, 55)
    discharge_temperature: Sequence[float] = (-20, -10, 45, 55)
    max_age: float = 15

    def readings(self) -> dict[str, Path]:
        """The paths of its sensors, by name."""
        counts = {"cell": self.cells, "temperature": self.temperatures}
        names = ["current", *(f"{kind}.{number + 1}" for kind, count in counts.items() for number in range(count))]
        return {name: self.sensors / Path.parse(name) for name in names}


def read_pack(config: Config, path: Path) -> Pack | None:
    """The pack at `path`, or None for an entry that only holds defaults. Raises :class:`AttributeProblem`."""
    if "at" not in config.own(path) and config.has_below(path):
        return None
    given = {key: value for key, value in config.inherited(path).items() if key not in ("home", "enabled")}
    given |= {"at": path_of(config.own(path), "at"), "sensors": path_of(given, "sensors")}
    given |= {"cells": int(required(given, "cells", "16")), "max_age": seconds_of(given, "max_age", 15, least=1)}
    for key in ("charge_current", "discharge_current"):
        given.setdefault(key, required(given, "amp_hours", "280") / 2)
    pack = Pack(**given)
    for key, values, order in (
        ("high", pack.high, "rise"),
        ("low", [*reversed(pack.low), pack.high[0]], "fall, and lie below high"),
        ("charge_temperature", pack.charge_temperature, "rise"),
        ("discharge_temperature", pack.discharge_temperature, "rise"),
    ):
        if not all(one < other for one, other in pairwise(values)):
            raise AttributeProblem(key, f"the values must {order}")
    return pack
