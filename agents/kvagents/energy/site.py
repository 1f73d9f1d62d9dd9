"""A site: everything behind one grid connection, as the entries of an ``ems`` agent describe it. Pure.

Each field is an attribute of ``schema/agent-ems.schema.json``. Power is in W and positive towards the house.
"""

from __future__ import annotations

import math
from collections.abc import Mapping
from dataclasses import MISSING, dataclass, field, fields
from datetime import time
from typing import Any, ClassVar, Final, NamedTuple, TypeVar
from zoneinfo import ZoneInfo

from kvagents.energy.plan import Losses
from kvagents.energy.settings import clock_of, cycle_of, path_of, required
from kvagents.energy.times import QUARTER_S
from kvagents.framework import AttributeProblem, Config, Problem, checker_for
from kvagents.framework.control import Image
from kvagents.framework.past.energy.meters import SiteMeters
from kvagents.framework.past.energy.settings import SETTINGS, Role, read_settings
from kvagents.framework.past.energy.tariff import SIDES, Side, Tariffs, per_kwh
from kvagents.framework.planning.time_attributes import seconds_of, zone_of
from kvnode.core.path import Path
from kvnode.model.locale import LOCALE, Locale
from kvnode.model.sources import Source, source_of

SCHEMA: Final = "agent-ems"
MAX_PARTS: Final = 32
PHASES: Final = ("l1", "l2", "l3")
ANY_AGE: Final = math.inf
VOLTAGE: Final = 230.0
DAYS: Final = ("mon", "tue", "wed", "thu", "fri", "sat", "sun")
UNITS: Final = {"power": "W", "current": "A", "limit": "W", "state": "W", "soc": "%", "level": "%"}
"""The units of readings, by the first word of their name."""
CHARGER_PARTS: Final = {"set.current": "limit", "set.phases": "phases"}
"""The parts of a charger that take the setpoints of a charging point."""


@dataclass(frozen=True, kw_only=True)
class SiteDevice:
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
class Meter(SiteDevice):
    """A fuse, and the meter behind it."""

    reads: ClassVar[Mapping[str, float]] = dict.fromkeys(
        ("power", *(f"{name}.{phase}" for name in ("power", "current") for phase in PHASES)), 15
    )
    max_current: float = math.inf
    voltage: float = VOLTAGE
    lag: float = 10
    is_metered: bool = True


@dataclass(frozen=True, kw_only=True)
class Circuit(Meter):
    """A circuit below the grid connection, or below another `circuit`."""

    max_power: float = math.inf
    circuit: str | None = None

    def __post_init__(self) -> None:
        if self.max_power == self.max_current == math.inf:
            raise AttributeProblem("max_current", "a circuit needs max_current or max_power, such as max_current: 32")


@dataclass(frozen=True, kw_only=True)
class Grid(Meter):
    """The connection. The grid operator may lower its limits through ``limit.import``, ``.feed`` and ``dimmed``."""

    reads: ClassVar = {**Meter.reads, "limit.import": ANY_AGE, "limit.feed": ANY_AGE, "dimmed": ANY_AGE}
    writes: ClassVar = ("set",)
    import_max: float = math.inf
    feed_max: float = math.inf
    import_fallback: float = math.inf
    feed_fallback: float = math.inf
    dim_limit: float = 4200


@dataclass(frozen=True, kw_only=True)
class Pv(SiteDevice):
    """A PV array."""

    reads: ClassVar = {"power": 60, "turn": ANY_AGE}
    writes: ClassVar = ("set.limit",)
    peak: float
    tilt: float = 30
    azimuth: float = 180

    def power(self, image: Image) -> float | None:
        """Return its reading, if that is fresh and plausible."""
        return image.number(self.key("power"), -self.peak / 10, 2 * self.peak)


@dataclass(frozen=True, kw_only=True)
class Storage(SiteDevice):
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
    priority_soc: float = 0
    buffer_soc: float = math.inf
    start_soc: float = math.inf

    def __post_init__(self) -> None:
        if self.start_soc < self.buffer_soc:
            raise AttributeProblem(
                "start_soc", "needs a buffer_soc that is not above it, such as buffer_soc: 70 with start_soc: 90"
            )
        if self.buffer_soc < self.priority_soc:
            raise AttributeProblem("buffer_soc", f"must not be below priority_soc ({self.priority_soc:g})")
        if self.reserve >= self.full:
            raise AttributeProblem("reserve", f"must be below full ({self.full:g})")
        if self.dc_pv and self.control != "power":
            raise AttributeProblem("dc_pv", "applies only with control: power")


class Departure(NamedTuple):
    """A repeating charging plan. Monday is day 0."""

    by: time
    days: frozenset[int] = frozenset(range(7))
    target: float | None = None
    energy: float | None = None


@dataclass(frozen=True, kw_only=True)
class Car(SiteDevice):
    """A charging point."""

    reads: ClassVar = dict.fromkeys(("power", *(f"current.{phase}" for phase in PHASES)), 60.0) | dict.fromkeys(
        ("connected", "soc", "turn", "mode", "min_soc", "max_soc", "target", "by", "price_limit"), ANY_AGE
    )
    writes: ClassVar = ("set.current", "set.phases")
    mode: str = "pv"
    min_current: float = 6
    max_current: float = 16
    voltage: float = VOLTAGE
    phases: int = 3
    switch_phases: bool = False
    from_battery: bool = False
    energy: float = 20
    capacity: float | None = None
    target: float = 80
    by: time = time(7)
    plans: tuple[Departure, ...] = ()
    min_soc: float = 0
    max_soc: float = 100
    price_limit: float | None = None
    priority: int = 0
    circuit: str | None = None

    def __post_init__(self) -> None:
        if self.min_current > self.max_current:
            raise AttributeProblem("min_current", f"must not exceed max_current ({self.max_current:g})")

    def power_range(self, phases: int) -> tuple[float, float]:
        """The lowest and highest charging power for a number of phases."""
        return self.min_current * self.voltage * phases, self.max_current * self.voltage * phases


@dataclass(frozen=True, kw_only=True)
class Load(SiteDevice):
    """An appliance whose start can wait."""

    reads: ClassVar = {"power": 60, "request": ANY_AGE, "turn": ANY_AGE}
    writes: ClassVar = ("set.on",)
    profile: list[float]
    circuit: str | None = None
    by: time = time(7)

    @property
    def switch(self) -> Path:
        """The value that shows whether it has power: that which ``set.on`` commands."""
        return Path(tuple(element for element in self.paths["set.on"] if element != "set"))


@dataclass(frozen=True, kw_only=True)
class HeatPump(SiteDevice):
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


TYPES: Final[Mapping[str, type[SiteDevice]]] = {
    "grid": Grid,
    "circuit": Circuit,
    "pv": Pv,
    "battery": Storage,
    "car": Car,
    "load": Load,
    "heat_pump": HeatPump,
}
ROLES: Final[Mapping[type[SiteDevice], Role]] = {
    Grid: Role.GRID,
    Pv: Role.SOLAR,
    Storage: Role.BATTERY,
    **dict.fromkeys((Car, Load, HeatPump), Role.CONSUMER),
}
P = TypeVar("P", bound=SiteDevice)


@dataclass(frozen=True, slots=True)
class Site:
    """A site, with its parts sorted by name. If `zone` is None, the machine's time zone is used."""

    dest: Path
    zone: ZoneInfo | None
    cycle_s: float
    grid: Grid
    parts: tuple[SiteDevice, ...]
    currency: str = "EUR"
    prices: Mapping[str, float | Path] = field(default_factory=dict)
    """``buy`` and ``sell``, each fixed or the path of the present price. The plan provides those that are missing."""
    tariffs: Tariffs = field(default_factory=Tariffs)
    """The house's tariffs. From its date on, each replaces `prices` and the planner's own."""
    price_units: Mapping[str, str | None] = field(default_factory=dict)
    """The unit of each path from which a tariff takes its prices."""

    def tariff_price(self, side: Side, image: Image, wall: float) -> float | None:
        """The present price in the house's tariffs; None if they state none, or if it is unknown."""
        quarter = int(wall // QUARTER_S)
        price = self.tariffs.price_at(side, quarter, self.zone)
        if price is None:
            return None
        if not price.recorded:
            return price.by_quarter(quarter, quarter + 1, self.zone)[0]
        path = price.recorded[0].path
        reading = image.number(f"tariff.{path}")
        return None if reading is None else reading * per_kwh(self.price_units[path])

    def meters(self) -> SiteMeters:
        """The site's meters, for the bill."""
        roles = {part.name: (part.paths["power"], ROLES[type(part)]) for part in self.parts if type(part) in ROLES}
        prices = {side: self.prices[side] for side in SIDES if side in self.prices}
        return SiteMeters(roles, tuple(car.name for car in self.all(Car)), self.currency, prices, not self.tariffs.all)

    def circuits_of(self, part: Car | Load | Circuit) -> list[str]:
        """The names of the circuits between a part and the grid. Raises :class:`AttributeProblem`."""
        circuits = {one.name: one for one in self.all(Circuit)}
        name = part.circuit
        chain: list[str] = []
        while name is not None and name != self.grid.name:
            if name not in circuits:
                raise AttributeProblem("circuit", f"{part.name}: there is no circuit {name!r}")
            if name in chain:
                raise AttributeProblem(
                    "circuit", f"{name} lies within itself; name the circuit that feeds it, or leave circuit out"
                )
            chain.append(name)
            name = circuits[name].circuit
        return chain

    def all(self, kind: type[P]) -> list[P]:
        """The parts of one type."""
        return [part for part in self.parts if isinstance(part, kind)]

    @property
    def losses(self) -> Losses:
        """The losses of the largest battery. The plan treats all batteries as one."""
        one = max(self.all(Storage), key=lambda battery: battery.capacity, default=None)
        if one is None:
            return Losses(battery=1, inverter=1, wear=0)
        return Losses(battery=one.efficiency / 100, inverter=one.inverter_efficiency / 100, wear=one.wear)

    def soc(self, image: Image) -> float | None:
        """The combined state of charge; None if there is no battery, or if any reading is unknown."""
        stored = capacity = 0.0
        for battery in self.all(Storage):
            if (soc := image.number(battery.key("soc"), 0, 100)) is None:
                return None
            stored += soc * battery.capacity
            capacity += battery.capacity
        return stored / capacity if capacity else None

    def inputs(self) -> dict[str, Path]:
        """The paths of the process image, by name."""
        needs = {part.key("need"): self.dest / ("need", part.name) for part in (*self.all(Car), *self.all(Load))}
        wired = (part for part in self.parts if not isinstance(part, Meter) or part.is_metered)
        readings = {part.key(signal): part.paths[signal] for part in wired for signal in part.reads}
        prices = {f"price.{name}": path for name, path in self.prices.items() if isinstance(path, Path)}
        prices |= {f"tariff.{path}": Path.parse(path) for path in self.price_units}
        return {name: self.dest / name for name in ("plan", "mode", "ongoing", "saved")} | needs | readings | prices

    def units(self) -> dict[str, str | None]:
        """The unit in which each reading of the process image is needed."""
        return {part.key(signal): UNITS.get(signal.partition(".")[0]) for part in self.parts for signal in part.reads}

    def max_ages(self) -> dict[str, float]:
        """The maximum age of each reading in the process image."""
        return {part.key(signal): age for part in self.parts for signal, age in part.max_age.items()}


def read_site(config: Config) -> tuple[Site | None, list[Problem]]:
    """Read a site and list its problems. Any problem disables the whole site, since all parts share a fuse."""
    config = checker_for(SCHEMA).in_seconds(config)
    problems = checker_for(SCHEMA).problems(config)
    if problems or not config.own(config.root).get("enabled", True):
        return None, problems
    parts = []
    for path in config:
        if path != config.root and config.own(path).get("enabled", True):
            try:
                parts.append(_read_part(str(Path(path[len(config.root) :])), config.own(path), config.tree))
            except AttributeProblem as error:
                problems.append(Problem(path, str(error), error.key))
    try:
        return (None if problems else _assemble(config.own(config.root), parts, config.tree)), problems
    except AttributeProblem as error:
        return None, [Problem(config.root, str(error), error.key)]


def _read_part(name: str, given: Mapping[str, Any], tree: Mapping[Path, Any]) -> SiteDevice:
    kind = TYPES[required(given, "type", "grid")]
    at = path_of(given, "at", Path(("circuit", name)) if kind is Circuit else None)
    values = {key: value for key, value in given.items() if key not in ("type", "at", "enabled")}
    if unknown := values.keys() - {one.name for one in fields(kind)}:
        raise AttributeProblem(min(unknown), f"does not apply to type {given['type']}")
    signals = (*kind.reads, *kind.writes)
    paths = _by_signal(given, "paths", signals)
    ages = _by_signal(given, "max_age", tuple(kind.reads))
    values["name"] = name
    values["paths"] = {signal: path_of(paths, signal, _usual_path(at, signal, tree)) for signal in signals}
    values["max_age"] = {
        signal: ANY_AGE if ages.get(signal, age) is None else seconds_of(ages, signal, age)
        for signal, age in kind.reads.items()
    }
    if "by" in values:
        values["by"] = clock_of("by", values["by"])
    if "plans" in values:
        values["plans"] = tuple(map(_departure, values["plans"]))
    if "lag" in values:
        values["lag"] = seconds_of(values, "lag", 0)
    if kind is Circuit:
        values["is_metered"] = "at" in given or "paths" in given
    if kind is Storage:
        values.setdefault("max_power", required(given, "capacity", "10") * 500)
    for one in fields(kind):
        if one.default is MISSING:
            required(values, one.name)
    return kind(**values)


def _by_signal(given: Mapping[str, Any], key: str, signals: tuple[str, ...]) -> Mapping[str, Any]:
    """An attribute that is a map from some of these signals."""
    found: Mapping[str, Any] = given.get(key, {})
    if unknown := found.keys() - set(signals):
        raise AttributeProblem(key, f"unknown name {min(unknown)!r}; expected one of {', '.join(signals)}")
    return found


def _departure(given: Mapping[str, Any]) -> Departure:
    days = frozenset(DAYS.index(day) for day in given.get("days", DAYS))
    return Departure(clock_of("plans", given["by"]), days, given.get("target"), given.get("energy"))


def _usual_path(at: Path, signal: str, tree: Mapping[Path, Any]) -> Path:
    """The path of a signal that ``paths`` does not name: the part of a declared charger, or else its own name."""
    usual = at / tuple(signal.split("."))
    if signal not in CHARGER_PARTS:
        return usual
    part = at / CHARGER_PARTS[signal]
    source = Source.from_value(tree.get(source_of(part)))
    if source is None or source.set is None or source.device is None:
        return usual
    return source.set if source.device.type == "charger" else usual


def _assemble(given: Mapping[str, Any], parts: list[SiteDevice], tree: Mapping[Path, Any]) -> Site:
    if misplaced := given.keys() - {"dest", "zone", "cycle", "currency", "buy", "sell", "home", "enabled"}:
        raise AttributeProblem(min(misplaced), "belongs in the entry of a device, below this one")
    dest = path_of(given, "dest")
    grids = [part for part in parts if isinstance(part, Grid)]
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
    prices = {
        key: path_of(given, key) if isinstance(given[key], str) else float(given[key])
        for key in ("buy", "sell")
        if key in given
    }
    household = read_settings(tree.get(SETTINGS))
    locale = Locale.from_value(tree.get(LOCALE)) or Locale()
    currency = given.get("currency", locale.currency)
    if household.tariffs.all and household.currency:
        currency = household.currency
    sources = {path: Source.from_value(tree.get(source_of(Path.parse(path)))) for path in household.tariffs.recorded()}
    units = {path: source.unit if source else None for path, source in sources.items()}
    site = Site(dest, zone_of(given), cycle_s, grids[0], tuple(parts), currency, prices, household.tariffs, units)
    for part in parts:
        if isinstance(part, (Car, Load, Circuit)):
            site.circuits_of(part)
    return site
