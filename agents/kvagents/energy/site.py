"""A site: everything behind one grid connection, as the entries of an ``ems`` agent describe it. Pure.

Each field is an attribute of ``schema/agent-ems.schema.json``. Power is in W and positive towards the house.
"""

from __future__ import annotations

import math
from collections.abc import Mapping
from dataclasses import MISSING, dataclass, fields
from datetime import time
from typing import Any, ClassVar, Final, TypeVar
from zoneinfo import ZoneInfo

from kvagents.energy.plan import Losses
from kvagents.energy.settings import clock_of, cycle_of, path_of, required, seconds_of, zone_of
from kvagents.framework.control import Image
from kvagents.framework.planning.config import Config, Problem
from kvagents.framework.planning.convert import AttributeProblem
from kvagents.framework.planning.schema_check import checker_for
from kvnode.core.path import Path

SCHEMA: Final = "agent-ems"
MAX_PARTS: Final = 32
PHASES: Final = ("l1", "l2", "l3")
ANY_AGE: Final = math.inf


@dataclass(frozen=True, kw_only=True)
class Part:
    """A device. `reads` has its inputs with their maximum ages in seconds, `writes` its setpoints."""

    reads: ClassVar[Mapping[str, float]] = {}
    writes: ClassVar[tuple[str, ...]] = ()
    name: str
    paths: Mapping[str, Path]
    max_age: Mapping[str, float]

    def key(self, signal: str) -> str:
        """The name of one of its inputs in the process image."""
        return f"{self.name}/{signal}"


@dataclass(frozen=True, kw_only=True)
class Grid(Part):
    """The connection and its meter. The grid operator may lower the limits through ``limit.import`` and ``.feed``."""

    reads: ClassVar = {"power": 15, "limit.import": ANY_AGE, "limit.feed": ANY_AGE} | {f"power.{p}": 15 for p in PHASES}
    writes: ClassVar = ("set",)
    import_max: float = math.inf
    feed_max: float = math.inf
    import_fallback: float = math.inf
    feed_fallback: float = math.inf


@dataclass(frozen=True, kw_only=True)
class Pv(Part):
    """A PV array."""

    reads: ClassVar = {"power": 60, "turn": ANY_AGE}
    writes: ClassVar = ("set.limit",)
    peak: float
    tilt: float = 30
    azimuth: float = 180


@dataclass(frozen=True, kw_only=True)
class Storage(Part):
    """A battery with its inverter."""

    reads: ClassVar = {"power": 15, "soc": 300, "limit.charge": 60, "limit.discharge": 60} | dict.fromkeys(
        (
            "alarm",
            "full_charge",
            "turn",
            "set.contested",
            "state.charge",
            "state.discharge",
            "state.power",
            "state.grid",
        ),
        ANY_AGE,
    )
    writes: ClassVar = ("set.charge", "set.discharge", "set.power", *(f"set.{phase}" for phase in PHASES))
    capacity: float
    max_power: float
    control: str = "limits"
    reserve: float = 10
    full: float = 100
    bms: bool = True
    ramp: float = 1000
    phases: int = 1
    phase_max: float = math.inf
    dc_pv: bool = False
    efficiency: float = 97.5
    inverter_efficiency: float = 96.5
    inverter_max: float = math.inf
    wear: float = 0.01

    def __post_init__(self) -> None:
        if self.reserve >= self.full:
            raise AttributeProblem("reserve", f"must be below full ({self.full:g})")
        if self.dc_pv and self.control != "power":
            raise AttributeProblem("dc_pv", "applies only with control: power")


@dataclass(frozen=True, kw_only=True)
class Car(Part):
    """A charging point."""

    reads: ClassVar = {"power": 60} | dict.fromkeys(("connected", "soc", "mode", "turn"), ANY_AGE)
    writes: ClassVar = ("set.current", "set.phases")
    mode: str = "pv"
    min_current: float = 6
    max_current: float = 16
    voltage: float = 230
    phases: int = 3
    switch_phases: bool = False
    from_battery: bool = False
    energy: float = 20
    capacity: float | None = None
    target: float = 80
    by: time = time(7)

    def __post_init__(self) -> None:
        if self.min_current > self.max_current:
            raise AttributeProblem("min_current", f"must not exceed max_current ({self.max_current:g})")

    def power_range(self, phases: int) -> tuple[float, float]:
        """The lowest and highest charging power for a number of phases."""
        return self.min_current * self.voltage * phases, self.max_current * self.voltage * phases


@dataclass(frozen=True, kw_only=True)
class Load(Part):
    """An appliance whose start can wait."""

    reads: ClassVar = {"power": 60, "request": ANY_AGE, "turn": ANY_AGE}
    writes: ClassVar = ("set.on",)
    profile: list[float]
    by: time = time(7)


@dataclass(frozen=True, kw_only=True)
class HeatPump(Part):
    """A heat pump with a tank. It is planned and metered here, and driven by the ``heat`` agent."""

    reads: ClassVar = {"power": 60, "level": ANY_AGE}
    max_power: float
    capacity: float
    heat_loss: float
    min_power: float = 0
    cop: float = 3.4

    def __post_init__(self) -> None:
        if self.min_power > self.max_power:
            raise AttributeProblem("min_power", f"must not exceed max_power ({self.max_power:g})")


TYPES: Final[Mapping[str, type[Part]]] = {
    "grid": Grid,
    "pv": Pv,
    "battery": Storage,
    "car": Car,
    "load": Load,
    "heat_pump": HeatPump,
}
P = TypeVar("P", bound=Part)


@dataclass(frozen=True, slots=True)
class Site:
    """A site, with its parts sorted by name. If `zone` is None, the machine's time zone is used."""

    dest: Path
    zone: ZoneInfo | None
    cycle_s: float
    grid: Grid
    parts: tuple[Part, ...]

    def all(self, kind: type[P]) -> list[P]:
        """The parts of one type."""
        return [part for part in self.parts if isinstance(part, kind)]

    @property
    def losses(self) -> Losses:
        """The losses of the largest battery. The plan treats all batteries as one."""
        one = max(self.all(Storage), key=lambda battery: battery.capacity, default=None)
        return Losses(one.efficiency / 100, one.inverter_efficiency / 100, one.wear) if one else Losses(1, 1, 0)

    def soc(self, image: Image) -> float | None:
        """The combined state of charge; None if there is no battery, or if any reading is unknown."""
        stored = capacity = 0.0
        for battery in self.all(Storage):
            if (soc := image.number(battery.key("soc"), 0, 100)) is None:
                return None
            stored, capacity = stored + soc * battery.capacity, capacity + battery.capacity
        return stored / capacity if capacity else None

    def inputs(self) -> dict[str, Path]:
        """The paths of the process image, by name."""
        needs = {part.key("need"): self.dest / ("need", part.name) for part in (*self.all(Car), *self.all(Load))}
        readings = {part.key(signal): part.paths[signal] for part in self.parts for signal in part.reads}
        return {"plan": self.dest / "plan", "mode": self.dest / "mode", **needs, **readings}

    def max_ages(self) -> dict[str, float]:
        """The maximum age of each reading in the process image."""
        return {part.key(signal): age for part in self.parts for signal, age in part.max_age.items()}


def read_site(config: Config) -> tuple[Site | None, list[Problem]]:
    """Read a site and list its problems. Any problem disables the whole site, since all parts share a fuse."""
    problems = checker_for(SCHEMA).problems(config)
    if problems or not config.own(config.root).get("enabled", True):
        return None, problems
    parts = []
    for path in config:
        if path != config.root and config.own(path).get("enabled", True):
            try:
                parts.append(_read_part(str(Path(path[len(config.root) :])), config.own(path)))
            except AttributeProblem as error:
                problems.append(Problem(path, str(error), error.key))
    try:
        return (None if problems else _assemble(config.own(config.root), parts)), problems
    except AttributeProblem as error:
        return None, [Problem(config.root, str(error), error.key)]


def _read_part(name: str, given: Mapping[str, Any]) -> Part:
    kind, at = TYPES[required(given, "type")], path_of(given, "at")
    values = {key: value for key, value in given.items() if key not in ("type", "at", "enabled")}
    for key in sorted(values.keys() - {field.name for field in fields(kind)}):
        raise AttributeProblem(key, f"does not apply to type {given['type']}")
    paths, ages, signals = given.get("paths", {}), given.get("max_age", {}), (*kind.reads, *kind.writes)
    for key, known in (("paths", signals), ("max_age", tuple(kind.reads))):
        for signal in given.get(key, {}).keys() - set(known):
            raise AttributeProblem(key, f"unknown name {signal!r}; expected one of {', '.join(known)}")
    values["name"] = name
    values["paths"] = {signal: path_of(paths, signal, at / tuple(signal.split("."))) for signal in signals}
    values["max_age"] = {
        signal: ANY_AGE if ages.get(signal, age) is None else seconds_of(ages, signal, age)
        for signal, age in kind.reads.items()
    }
    if "by" in values:
        values["by"] = clock_of("by", values["by"])
    if kind is Storage:
        values.setdefault("max_power", required(given, "capacity") * 500)
    for field in fields(kind):
        if field.default is MISSING:
            required(values, field.name)
    return kind(**values)


def _assemble(given: Mapping[str, Any], parts: list[Part]) -> Site:
    for key in sorted(given.keys() - {"dest", "zone", "cycle", "home", "enabled"}):
        raise AttributeProblem(key, "belongs in the entry of a device, below this one")
    dest, grids = path_of(given, "dest"), [part for part in parts if isinstance(part, Grid)]
    if len(grids) != 1:
        raise AttributeProblem(
            "type", 'a site needs exactly one grid entry, such as {"type": "grid", "at": "home.grid"}'
        )
    if len(parts) > MAX_PARTS:
        raise AttributeProblem("type", f"a site has at most {MAX_PARTS} devices, not {len(parts)}")
    batteries = [part for part in parts if isinstance(part, Storage)]
    if len(batteries) > 1 and any(one.control == "grid" or one.dc_pv for one in batteries):
        raise AttributeProblem("control", "a battery with control: grid or dc_pv must be the only battery")
    cycle_s = cycle_of(given, 1 if any(one.control == "power" for one in batteries) else 5)
    return Site(dest, zone_of(given), cycle_s, grids[0], tuple(parts))
