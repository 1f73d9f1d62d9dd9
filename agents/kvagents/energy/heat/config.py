"""The configuration of a heating plant. Pure."""

from __future__ import annotations

import math
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from typing import Any, Final, TypeVar
from zoneinfo import ZoneInfo

from kvagents.energy.heat.weekly import Weekly
from kvagents.energy.settings import cycle_of, path_of, required
from kvagents.energy.times import DAY_S
from kvagents.framework import AttributeProblem, Config, Problem, attribute_errors, checker_for
from kvagents.framework.planning.time_attributes import seconds_of, zone_of
from kvnode.core.path import Path

SCHEMA: Final = "agent-heat"
MAX_PARTS: Final = 32
LAYERS: Final = ("water", "heat", "mid", "low")
FROST: Final = 8.0

_SOURCE: Final = "out in flow power ice on pump turn set.on set.pump set.load set.water"
_SIGNALS: Final = {
    "heat_pump": _SOURCE,
    "boiler": _SOURCE,
    "sg_ready": "turn set.state set.contact1 set.contact2",
    "buffer": " ".join(LAYERS),
    "water": "temp",
    "circuit": "supply return pump turn set.pump set.mixer",
}
_ATTRIBUTES: Final = {
    "heat_pump": "max limit rest min_run min_flow",
    "boiler": "max limit rest min_run min_flow fuel below",
    "water": "target hygiene",
    "circuit": "room day night away max min times",
}


@dataclass(frozen=True, slots=True)
class Timing:
    """The minimum rest and run times of a source, and the time-outs of its states, in seconds."""

    rest_s: float
    min_run_s: float
    timeouts: Mapping[str, float]


_BURNER: Final = Timing(600, 300, {"wait_flow": 60, "wait_power": 240, "wait_temp": 600, "ice": 900, "down": 300})
_TIMINGS: Final = {
    "gas": _BURNER,
    "oil": _BURNER,
    None: replace(_BURNER, min_run_s=900),
    "pellets": Timing(1800, 3600, {**_BURNER.timeouts, "wait_power": 1500, "wait_temp": 4500, "down": 5400}),
}


@dataclass(frozen=True, slots=True)
class PlantComponent:
    """A part of the plant. The readings in `expected` count as fitted even before they first appear in the tree."""

    name: str
    type: str
    reads: Mapping[str, Path]
    writes: Mapping[str, Path]
    expected: frozenset[str]
    max_age_s: float


@dataclass(frozen=True, slots=True)
class Source(PlantComponent):
    """A boiler, or without `fuel` a heat pump. `cutout` is the outlet temperature that ends a run without an error."""

    fuel: str | None
    max: float
    cutout: float
    limit: float
    below: float
    min_flow: float
    timing: Timing


@dataclass(frozen=True, slots=True)
class Water(PlantComponent):
    """Hot water, in a cylinder or at the top of the buffer."""

    target: float
    hygiene_s: float


@dataclass(frozen=True, slots=True)
class Circuit(PlantComponent):
    """Radiators or floor heating. `targets` are room temperatures by mode."""

    targets: Mapping[str, float]
    max: float
    min: float
    times: Weekly


P = TypeVar("P", bound=PlantComponent)


@dataclass(frozen=True, slots=True)
class Plant:
    """A plant, with its parts sorted by name. `reads` has the inputs that belong to no part."""

    dest: Path
    zone: ZoneInfo | None
    cycle_s: float
    reads: Mapping[str, Path]
    parts: tuple[PlantComponent, ...]
    entries: Mapping[str, Any] = field(default_factory=dict, compare=False)
    """The configuration that describes it, by path."""

    def all(self, kind: type[P]) -> list[P]:
        """The parts of one class."""
        return [part for part in self.parts if isinstance(part, kind)]


def read_plant(config: Config) -> tuple[Plant | None, list[Problem]]:
    """Read a plant and list its problems. Any problem rejects it all: the faulty part may be needed to shed heat."""
    config = checker_for(SCHEMA).in_seconds(config)
    problems = checker_for(SCHEMA).problems(config)
    if problems or not config.own(config.root).get("enabled", True):
        return None, problems
    entries = {p: config.own(p) for p in config if p != config.root and config.inherited(p).get("enabled", True)}
    has_buffer = any(given.get("type") == "buffer" for given in entries.values())
    parts = []
    path = config.root
    try:
        for path, given in entries.items():
            parts.append(_part(str(Path(path[len(config.root) :])), given, has_buffer))
        path = config.root
        _check_layout(parts)
        return replace(_plant(config.own(path), parts), entries={str(one): config.value(one) for one in config}), []
    except AttributeProblem as error:
        return None, [Problem(path, str(error), error.key)]


def is_still_wanted(plant: Plant, config: Config) -> bool:
    """Return True if all entries of `plant` still exist and are enabled."""
    paths = (config.root, *(config.root / Path.parse(part.name) for part in plant.parts))
    return all(path in config and config.inherited(path).get("enabled", True) is True for path in paths)


def _part(name: str, given: Mapping[str, Any], has_buffer: bool) -> PlantComponent:
    kind = required(given, "type", "circuit")
    known = {"type", "at", "paths", "max_age", "enabled", *_ATTRIBUTES.get(kind, "").split()}
    if unknown := given.keys() - known:
        raise AttributeProblem(min(unknown), f"does not apply to type {kind}")
    for key, value in given.items():
        if isinstance(value, float) and not math.isfinite(value):
            raise AttributeProblem(key, "must be a finite number")
    is_in_buffer = kind == "water" and has_buffer and not given.keys() & {"at", "paths"}
    paths = {} if is_in_buffer else _paths(given, _SIGNALS[kind].split())
    reads = {signal: path for signal, path in paths.items() if not signal.startswith("set.")}
    writes = {signal.removeprefix("set."): path for signal, path in paths.items() if signal not in reads}
    expected = frozenset(reads.keys() & {"out", "temp", "room", *given.get("paths", ())})
    common = (name, kind, reads, writes, expected, seconds_of(given, "max_age", 900, least=1))
    if kind == "water":
        is_off = given.get("hygiene", True) is None
        hygiene_s = math.inf if is_off else seconds_of(given, "hygiene", 7 * DAY_S, least=DAY_S)
        return Water(*common, given.get("target", 55), hygiene_s)
    if kind == "circuit":
        return Circuit(*common, _targets(given), given.get("max", 55), given.get("min", -15), _times(given))
    if kind in ("buffer", "sg_ready"):
        return PlantComponent(*common)
    fuel = None if kind == "heat_pump" else given.get("fuel", "pellets" if has_buffer else "gas")
    usual = _TIMINGS[fuel]
    timing = Timing(
        seconds_of(given, "rest", usual.rest_s), seconds_of(given, "min_run", usual.min_run_s), usual.timeouts
    )
    below = given.get("below", -math.inf)
    min_flow = given.get("min_flow", 0.3)
    return Source(*common, fuel, *_temperatures(given, fuel), below, min_flow, timing)


def _paths(given: Mapping[str, Any], signals: list[str]) -> dict[str, Path]:
    at = path_of(given, "at")
    named = given.get("paths", {})
    for signal, path in named.items():
        if signal not in signals:
            raise AttributeProblem("paths", f"unknown name {signal!r}; expected one of {', '.join(signals)}")
        if path is None and signal in ("out", "set.on", "temp"):
            raise AttributeProblem("paths", f"{signal} is required; give it a path, such as home.heating.{signal}")
    paths = {one: path_of(named, one, at / tuple(one.split("."))) for one in signals if named.get(one, at) is not None}
    return paths | ({"room": path_of(given, "room")} if "room" in given else {})


def _temperatures(given: Mapping[str, Any], fuel: str | None) -> tuple[float, float, float]:
    highest = given.get("max", 75 if fuel else 60)
    limit = given.get("limit", 88 if fuel else highest + 2)
    if limit < highest + 2:
        raise AttributeProblem("limit", f"must be at least 2 K above max ({highest:g})")
    if fuel == "pellets":
        if highest < 65:
            raise AttributeProblem("max", "must be at least 65 for pellets; for another boiler, set fuel")
        return highest, min(highest + 5, limit - 6), limit  # embers go on heating
    return highest, min(highest + 1, limit - 4) if fuel else highest + 1, limit


def _targets(given: Mapping[str, Any]) -> dict[str, float]:
    day = given.get("day", 21)
    night = given.get("night", max(FROST, day - 2))
    if night > day:
        raise AttributeProblem("night", f"must not exceed day ({day:g})")
    if given.get("max", 55) < day + 5:
        raise AttributeProblem("max", f"is a supply temperature, and must be at least 5 K above day ({day:g})")
    return {"day": day, "night": night, "away": given.get("away", min(16, night)), "off": FROST}


def _times(given: Mapping[str, Any]) -> Weekly:
    with attribute_errors("times"):
        return Weekly.parse(given["times"]) if "times" in given else Weekly()


def _check_layout(parts: list[PlantComponent]) -> None:
    types = [part.type for part in parts]
    if len(parts) > MAX_PARTS:
        raise AttributeProblem("type", f"a plant has at most {MAX_PARTS} parts, not {len(parts)}")
    if "sg_ready" not in types:
        for example, other in (("boiler", "heat_pump"), ("circuit", "water")):
            if example not in types and other not in types:
                entry = f'{{"type": "{example}", "at": "home.{example}"}}'
                raise AttributeProblem("type", f"add a {example} or {other} entry below this one, such as {entry}")
    for kind in ("buffer", "water"):
        if types.count(kind) > 1:
            raise AttributeProblem("type", f"a plant has at most one entry of type {kind}")
    writers: dict[Path, str] = {}
    for part in parts:
        for path in part.writes.values():
            if path in writers:
                raise AttributeProblem("at", f"both {writers[path]} and {part.name} would write {path}")
            writers[path] = part.name


def _plant(given: Mapping[str, Any], parts: list[PlantComponent]) -> Plant:
    if misplaced := given.keys() - {"dest", "outside", "forecast", "plan", "zone", "cycle", "home", "enabled"}:
        raise AttributeProblem(min(misplaced), "belongs in the entry of a part, below this one")
    dest = path_of(given, "dest")
    cycle_s = cycle_of(given, 5)
    reads = {key: path_of(given, key) for key in ("outside", "forecast", "plan") if key in given or key == "outside"}
    reads |= {key: dest / key for key in ("mode", "test", "saved")}
    return Plant(dest, zone_of(given), cycle_s, reads, tuple(parts))
