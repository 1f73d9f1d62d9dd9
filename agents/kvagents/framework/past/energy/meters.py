"""Finds the meters among a house's points, and what each of them measures. Pure.

Only a measurement counts. A limit, a setpoint or a forecast has the unit of a power too, but is no flow of energy.
The owner's choice in ``web.energy`` comes first, then the parts of an energy manager's site, then guesses from names.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any, Final, Self

from kvagents.framework.past.energy.settings import Role, Settings
from kvagents.framework.past.energy.tariff import SIDES, Side
from kvnode.core.path import Path
from kvnode.model.device_model import Device, Devices, Part, PartRole
from kvnode.model.device_model.types import words_of
from kvnode.model.points import Points
from kvnode.model.units import scale_between

SITE_METERS: Final = ("accounts", "meters")
"""Below its ``dest``, an energy manager says here what it measures. The family may not read its configuration."""
_HELPERS: Final = ("home", "helpers")
_NO_MEASUREMENT: Final = re.compile(
    r"limit|grenz|sollwert|prognose|\b(set|setpoint|target|max|maximum|min|minimum|peak|rated|nominal|threshold|"
    r"budget|forecast|capacity|remaining|available|offered|apparent|reactive|average|yesterday|last|previous)\b"
)
_NEVER_A_NAME: Final = frozenset({"limit", "setpoint", "forecast"})
_OUTWARD: Final = frozenset({"exported", "export", "returned", "produced", "reverse"})
_PERIODIC: Final = frozenset({"today", "daily", "day", "week", "month", "monthly", "year", "session"})
_SHARE: Final = re.compile(r"l[123]|t[1-4]|tariff[1-4]")
"""One phase or one tariff register."""
_GENERIC: Final = frozenset(
    {"power", "energy", "total", "active", "import", "imported", "delivered", "consumed", "forward", "kwh"}
).union(_OUTWARD, _PERIODIC)
_GUESSES: Final = (
    (Role.BATTERY, frozenset({"battery", "batterie", "akku"})),
    (Role.SOLAR, frozenset({"pv", "solar", "inverter", "wechselrichter", "balkonkraftwerk"})),
)
_WHOLE_HOUSE: Final = frozenset({"load", "consumption"})


@dataclass(frozen=True, slots=True)
class Meter:
    """The readings of one flow. Several paths in one field are phases or tariff registers, and are added."""

    name: str
    room: str | None = None
    role: Role = Role.CONSUMER
    power: tuple[Path, ...] = ()
    power_out: tuple[Path, ...] = ()
    """For a meter that reports each direction as a positive power of its own."""
    counter: tuple[Path, ...] = ()
    counter_out: tuple[Path, ...] = ()
    device: Device | None = None
    is_assumed: bool = False
    """True if it is taken for the grid's only because the house has no other meter."""
    account: str | None = None
    """For a car, the name of its account in the energy manager's books."""

    @property
    def paths(self) -> tuple[Path, ...]:
        """All its readings."""
        return (*self.power, *self.counter, *self.power_out, *self.counter_out)

    @property
    def path(self) -> Path:
        """The reading that stands for it."""
        return self.paths[0]


@dataclass(frozen=True, slots=True)
class SiteMeters:
    """The power readings of an energy manager's site by name, and the prices in its configuration."""

    roles: Mapping[str, tuple[Path, Role]]
    cars: tuple[str, ...]
    currency: str | None
    prices: Mapping[Side, float | Path]
    lacks_tariffs: bool = False
    """True if the energy manager sees no tariffs. One that was set up by release 1.0 may not read them."""

    def value(self) -> dict[str, Any]:
        """Return the entry at :data:`SITE_METERS`."""
        meters = {name: {"power": path, "role": role.value} for name, (path, role) in self.roles.items()}
        money = {"currency": self.currency, "lacks_tariffs": self.lacks_tariffs}
        prices = {str(side): price for side, price in self.prices.items()}
        return {"meters": meters, "cars": list(self.cars), **money, **prices}

    @classmethod
    def from_value(cls, value: Any) -> Self:
        """Parse the entry. Anything else is a site without meters."""
        try:
            roles = {name: (Path(one["power"]), Role(one["role"])) for name, one in value["meters"].items()}
            prices = {side: value[side] for side in SIDES if isinstance(value.get(side), (int, float, Path))}
            return cls(roles, tuple(value["cars"]), str(value["currency"]), prices, value["lacks_tariffs"])
        except (TypeError, KeyError, ValueError, AttributeError):
            return cls({}, (), None, {})


def sites_in(points: Points) -> list[Path]:
    """Return the ``dest`` of each energy manager."""
    declared = (path for path, source in points.sources.items() if source.agent.startswith("ems/"))
    return sorted((Path(path[:-2]) for path in declared if path[-2:] == ("quarter", "import")), key=lambda one: one.key)


def find_meters(devices: Devices, points: Points, settings: Settings, site: SiteMeters | None = None) -> list[Meter]:
    """Return all meters with their roles. At most one is the grid's, unless the owner has named several."""
    meters = _measuring(devices, points)
    roles = {path: role for path, role in settings.roles.items() if _may_be_chosen(path, meters, devices)}
    for path in roles:
        if not any(_is_called(meter, path) for meter in meters):
            meters.append(Meter(devices.label(path), power=(path,)))
    says_none = settings.is_grid_decided and Role.GRID not in settings.roles.values()
    if site is not None and site.roles:
        meters = _with_site(meters, site)
    elif Role.GRID not in roles.values() and not says_none:
        meters = _with_likely_grid(meters, roles)
    if Role.GRID in roles.values():
        meters = [_beside_chosen_grid(meter) for meter in meters]
    return [_as_chosen(meter, roles) for meter in meters]


def _may_be_chosen(path: Path, meters: Sequence[Meter], devices: Devices) -> bool:
    """Return False for a point that measures nothing. A series that was only imported is not a point."""
    return devices.owner(path) is None or any(_is_called(meter, path) for meter in meters)


def _is_called(meter: Meter, path: Path) -> bool:
    return path in meter.paths or (meter.device is not None and path == meter.device.path)


def _as_chosen(meter: Meter, roles: Mapping[Path, Role]) -> Meter:
    names = (*meter.paths, *([meter.device.path] if meter.device else []))
    role = next((roles[path] for path in names if path in roles), None)
    return meter if role is None else replace(meter, role=role, is_assumed=False)


def _beside_chosen_grid(meter: Meter) -> Meter:
    return replace(meter, role=Role.IGNORED) if meter.role is Role.GRID or "grid" in meter.path else meter


def _with_likely_grid(meters: list[Meter], roles: Mapping[Path, Role]) -> list[Meter]:
    """Pick the only meter that is called "grid", or else the only device that is a meter and nothing else."""
    free = [meter for meter in meters if not any(_is_called(meter, path) for path in roles)]
    named = [meter for meter in free if "grid" in meter.path]
    declared = [meter for meter in free if meter.role is Role.CONSUMER and _is_declared_meter(meter)]
    candidates = named or declared
    if len(candidates) != 1:
        return meters
    grid = replace(candidates[0], role=Role.GRID, is_assumed=not named)
    return [grid if meter is candidates[0] else meter for meter in meters]


def _is_declared_meter(meter: Meter) -> bool:
    source = meter.device.main.point.source if meter.device and meter.device.main else None
    return bool(meter.power and source and source.device and source.device.type == "meter")


def _with_site(meters: list[Meter], site: SiteMeters) -> list[Meter]:
    """Take the grid, the sun and the batteries from a site. Other readings of these would count twice."""
    own = []
    for name, (path, role) in site.roles.items():
        title = words_of(name).capitalize()
        known = next((meter for meter in meters if path in meter.power), Meter(title))
        account = f"car.{name}" if name in site.cars else None
        own.append(replace(known, role=role, power=(path,), account=account))
    taken = {meter.path for meter in own}
    plant = {meter.device.path for meter in own if meter.device and meter.role is not Role.CONSUMER}
    others = []
    for meter in meters:
        is_of_plant = meter.role is not Role.CONSUMER or "grid" in meter.path
        is_in_its_device = meter.device is not None and meter.device.path in plant
        if taken.isdisjoint(meter.power):
            others.append(replace(meter, role=Role.IGNORED) if is_of_plant or is_in_its_device else meter)
    return [*own, *others]


def _measuring(devices: Devices, points: Points) -> list[Meter]:
    """Group the measurements by their device, and by the words that tell its flows apart."""
    groups: dict[tuple[Path | None, tuple[str, ...]], tuple[Device, list[Part]]] = {}
    for device in devices.values():
        for part in device.parts:
            if _measures(part, device):
                words = tuple(word for word in words_of(*part.path).split() if not _is_generic(word))
                key = (None if device.path == part.path else device.path), words
                groups.setdefault(key, (device, []))[1].append(part)
    flows_of_device = Counter(device.path for device, _ in groups.values())
    meters = []
    for device, parts in groups.values():
        name = device.name
        if flows_of_device[device.path] > 1:
            name = " ".join([name, *(word for word in _own_words(parts[0], device) if not _is_generic(word))])
        meters.append(_meter(name, device, parts, points))
    return meters


def _is_generic(word: str) -> bool:
    return word in _GENERIC or _SHARE.fullmatch(word) is not None


def _own_words(part: Part, device: Device) -> list[str]:
    below = part.path[len(device.path) :] if part.path.is_below(device.path) else ()
    return words_of(*(below or part.path[-1:])).split()


def _is_power(part: Part) -> bool:
    return scale_between(part.point.unit, "W") is not None


def _measures(part: Part, device: Device) -> bool:
    point = part.point
    if point.kind_name not in ("power", "energy") and part.name not in ("power", "energy"):
        return False
    if point.is_group or not (_is_power(part) or scale_between(point.unit, "Wh")):
        return False
    if point.about.role == PartRole.READING:
        return True
    if point.source is None:
        is_set_by_hand = point.path[:2] == _HELPERS or point.about.step is not None or point.about.role is not None
    else:
        is_set_by_hand = point.source.set is not None
    if is_set_by_hand or part.role is PartRole.SETTING or _NEVER_A_NAME.intersection(point.path):
        return False
    return _NO_MEASUREMENT.search(" ".join([*_own_words(part, device), words_of(part.label)])) is None


def _meter(name: str, device: Device, parts: Sequence[Part], points: Points) -> Meter:
    by_sort: dict[tuple[bool, bool], dict[Path, list[str]]] = {}
    for part in parts:
        words = _own_words(part, device)
        by_sort.setdefault((_is_power(part), not _OUTWARD.isdisjoint(words)), {})[part.path] = words

    def readings(*, is_power: bool, is_out: bool) -> tuple[Path, ...]:
        fitting = by_sort.get((is_power, is_out))
        return _best(fitting) if fitting else ()

    return Meter(
        name,
        device.room,
        _guessed_role(device, parts, points),
        power=readings(is_power=True, is_out=False),
        power_out=readings(is_power=True, is_out=True),
        counter=readings(is_power=False, is_out=False),
        counter_out=readings(is_power=False, is_out=True),
        device=device,
    )


def _best(words: Mapping[Path, Sequence[str]]) -> tuple[Path, ...]:
    """Of readings of the same flow, choose the total, or else one for each phase or register."""
    by_share: dict[tuple[str, ...], Path] = {}
    for path in sorted(words, key=lambda path: (not _PERIODIC.isdisjoint(words[path]), len(words[path]), path.key)):
        by_share.setdefault(tuple(filter(_SHARE.fullmatch, words[path])), path)
    if () in by_share:
        return (by_share[()],)
    registers = [path for share, path in by_share.items() if len(share) == 1 and share[0].startswith("t")]
    return tuple(registers or by_share.values())


def _guessed_role(device: Device, parts: Iterable[Part], points: Points) -> Role:
    """Guess from names. A sum or a surplus that a rule computes, and a counter that nothing provides, are left out."""
    provided = [part for part in parts if part.point.source or part.point.about.role == PartRole.READING]
    scripted = [part for part in parts if _is_power(part) and part.path not in points.computed]
    if not provided and not scripted:
        return Role.IGNORED
    if device.type.name in ("switch", "plug", "light"):
        return Role.CONSUMER
    part = (provided or scripted)[0]
    if _WHOLE_HOUSE.intersection(part.path[:-1]):
        return Role.IGNORED
    for element in reversed(part.path):
        for role, words in _GUESSES:
            if words.intersection(words_of(element).split()):
                return role
    return Role.CONSUMER
