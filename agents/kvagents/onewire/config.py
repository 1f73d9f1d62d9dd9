"""Parses the agent's configuration into servers and their devices. Pure.

The form of the entries is described in ``schema/agent-onewire.schema.json`` and in the how-to. In short: an entry that
names a ``server`` (and the agent's own entry) is a server; an entry whose name is a device id, or that names a
``device``, is a device and belongs to the nearest server above; other entries are groups, whose attributes are
inherited by what is below them.
"""

from __future__ import annotations

import math
import re
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from typing import Any, Final

from kvagents.framework import (
    IDENTITY,
    NO_DETAILS,
    STALE_HEARTBEATS,
    AttributeProblem,
    Checker,
    Config,
    Converter,
    Details,
    Filter,
    Input,
    Output,
    Plan,
    Problem,
    applicable,
    as_path,
    attribute_path,
    from_celsius,
    not_configured,
    read_converter,
    read_details,
    read_filter,
    read_meaning,
    read_rules,
    read_turn,
    src_below,
)
from kvagents.onewire.model import FAMILIES, TEMPERATURE, Family, Quantity, Rom, RomError, What, family_of, is_readable
from kvnode.core.path import Path, PathError
from kvnode.data.text.host_port import split_host
from kvnode.model.kinds import kind as find_kind

DEFAULT_PORT: Final = 4304
DEFAULT_SERVER: Final = "127.0.0.1"
DEFAULT_INTERVAL_S: Final = 5.0
DEFAULT_RESCAN_S: Final = 30.0
DEFAULT_FILTER: Final = Filter()

_ALMOST_ID: Final = re.compile(r"[0-9A-Fa-f]{2}\.[0-9A-Fa-f.]*")


@dataclass(frozen=True, slots=True)
class DeviceSettings:
    """How a device is read and set up, and when its value is written.

    `low` and `high` are alarm limits in whole degrees, `set_alarm` is the condition of a switch's alarm.
    """

    interval_s: float = DEFAULT_INTERVAL_S
    precision: int | None = None
    filter: Filter = DEFAULT_FILTER
    stale_after_s: float | None = None
    low: int | None = None
    high: int | None = None
    set_alarm: str | None = None

    @property
    def good_s(self) -> float | None:
        """The maximum age of a value, or None for no limit (an infinite `stale_after_s`)."""
        if self.stale_after_s is None:
            return self.filter.heartbeat_s * STALE_HEARTBEATS
        return None if math.isinf(self.stale_after_s) else self.stale_after_s


DEFAULT_SETTINGS: Final = DeviceSettings()

Key = tuple[Rom, str]
"""Identifies a reading by its device and the name of its quantity."""


@dataclass(frozen=True, slots=True)
class DevicePlan:
    """One quantity of one device: where it is configured, where its value goes, and where commands come from."""

    path: Path
    rom: Rom
    dest: Path | None
    settings: DeviceSettings
    quantity: Quantity = TEMPERATURE
    converter: Converter = IDENTITY
    output: Output | None = None
    kind: str | None = None
    unit: str | None = None
    details: Details = NO_DETAILS

    @property
    def key(self) -> Key:
        """The device and the quantity."""
        return self.rom, self.quantity.name

    @property
    def input(self) -> Input | None:
        """The input that writes the value to the tree. Its kind is known if only an offset is applied."""
        if self.dest is None:
            return None
        kind, converter = self.kind, self.converter
        is_plain = converter is IDENTITY or converter == Converter(offset=converter.offset, digits=converter.digits)
        if kind is None and self.unit is None and is_plain:
            kind = self.quantity.kind
        unit = self.unit or (None if kind is None else find_kind(kind).unit)
        if self.quantity.kind == "temperature":
            converter = from_celsius(converter, unit)
        set = None if self.output is None else self.output.src
        filter, good_s = self.settings.filter, self.settings.good_s
        return Input(self.path, self.dest, converter, filter, good_s, kind, unit, set, details=self.details)


@dataclass(frozen=True, slots=True)
class ServerPlan:
    """One owserver with the devices configured for it.

    With `base`, unconfigured devices are written below that path, except those in `left_out`. `alarm_s` is the interval
    of the alarm search, if any.
    """

    host: str
    port: int
    rescan_s: float = DEFAULT_RESCAN_S
    devices: tuple[DevicePlan, ...] = ()
    base: Path | None = None
    settings: DeviceSettings = DEFAULT_SETTINGS
    left_out: frozenset[Rom] = frozenset()
    alarm_s: float | None = None

    def automatic(self, path: Path, rom: Rom) -> list[DevicePlan]:
        """Plan a discovered device that has no entry. The result is empty if it should not be read."""
        family = family_of(rom)
        if self.base is None or rom in self.left_out or family is None:
            return []
        below = [(q, q.below if len(family.quantities) > 1 else ()) for q in family.quantities]
        here, dest = path / str(rom), self.base / str(rom)
        return [DevicePlan(here / more, rom, dest / more, self.settings, q) for q, more in below]


def parse_server(text: str) -> tuple[str, int]:
    """Host and port of ``HOST``, ``HOST:PORT`` or ``[IPV6]:PORT``. Raises ValueError."""
    return split_host(text, DEFAULT_PORT)


def plan(config: Config, checker: Checker) -> Plan[ServerPlan]:
    """Build the plan for a configuration."""
    if not list(config):
        return not_configured(config, '{"server": "127.0.0.1:4304", "dest": "home.sensors"}')
    return _Planner(checker.in_seconds(config), checker).plan()


class _Planner:
    """A collector of devices by server. Invalid entries are reported as problems and skipped."""

    def __init__(self, config: Config, checker: Checker) -> None:
        self._config = config
        self._problems = checker.problems(config)
        self._bad = {problem.path for problem in self._problems}
        self._devices: dict[Path, list[DevicePlan]] = {}
        self._left_out: dict[Path, set[Rom]] = {}
        self._seen: dict[tuple[Path, Key], Path] = {}
        self._dests: dict[Path, Path] = {}
        self._entries: set[Path] = set()
        """The entries that configure a device."""

    def plan(self) -> Plan[ServerPlan]:
        for path in self._config:
            if self._usable(path):
                self._entry(path)
        servers = dict(self._servers())
        is_disabled = any(self._config.own(path).get("enabled") is False for path in self._config)
        if not (servers or self._problems or is_disabled):
            self._reject(self._config.root, "there is nothing to read: give a dest, or entries for devices", "dest")
        return Plan(servers, tuple(self._problems))

    def _usable(self, path: Path) -> bool:
        """Return True if the entry and everything it inherits are valid."""
        return not self._bad or self._bad.isdisjoint(self._config.chain(path))

    def _reject(self, path: Path, message: str, key: str | None = None) -> None:
        self._problems.append(Problem(path, message, key or None))
        self._bad.add(path)

    def _entry(self, path: Path) -> None:
        own = self._config.own(path)
        if "server" in own:
            try:
                parse_server(own["server"])
            except ValueError as error:
                return self._reject(path, str(error), "server")
        try:
            rom = self._rom(path, own)
        except RomError as error:
            return self._reject(path, str(error), "device" if "device" in own else None)
        if rom is not None:
            self._device(path, path, rom)
        elif "attr" in own:
            self._part(path)
        elif path != self._config.root and "server" not in own and not self._config.has_below(path):
            self._reject(path, "this entry is neither a device nor a server, and there is nothing below it")

    def _rom(self, path: Path, own: Mapping[str, Any]) -> Rom | None:
        if "device" in own:
            return Rom.parse(own["device"])
        name = path[-1]
        if path == self._config.root or not isinstance(name, str):
            return None
        try:
            return Rom.parse(name)
        except RomError:
            if _ALMOST_ID.fullmatch(name):
                raise
            return None

    def _part(self, path: Path) -> None:
        """Plan an entry that selects one quantity of the device configured above it."""
        for above in reversed(self._config.chain(path)[:-1]):
            rom = self._rom(above, self._config.own(above))
            if rom is not None:
                return self._device(path, above, rom)
        self._reject(path, "attr needs a device, here or in an entry above", "attr")

    def _device(self, path: Path, entry: Path, rom: Rom) -> None:
        """Plan the device configured at `entry`, or only one quantity if the entry at `path` has ``attr``."""
        server = self._config.above(path, "server") or self._config.root
        attributes = self._config.inherited(path)
        if not attributes.get("enabled", True):
            if path == entry:
                self._left_out.setdefault(server, set()).add(rom)
            return
        self._entries.add(entry)
        family = family_of(rom)
        if family is None or not is_readable(rom):
            known = ", ".join(f"{f.code:02X} ({f.name})" for f in FAMILIES.values() if f.quantities)
            return self._reject(path, f"devices of family {rom.family:02X} cannot be read; known are {known}")
        name = self._config.own(path).get("attr")
        is_group = name is None and self._config.has_below(path)
        for quantity in self._quantities(path, family, name):
            try:
                point = self._point(path, entry, rom, quantity, family)
            except AttributeProblem as error:
                if not (is_group and error.key == "dest"):
                    self._reject(self._config.above(path, error.key) or path, str(error), error.key)
                return
            self._devices.setdefault(server, []).append(point)

    def _quantities(self, path: Path, family: Family, name: str | None) -> Iterable[Quantity]:
        if name is None:
            named = {family.quantity(self._config.own(p).get("attr", "")) for p in self._config.below(path)}
            return [q for q in family.quantities if q not in named]
        found = family.quantity(name)
        if found is None:
            known = ", ".join(q.name for q in (*family.quantities, *family.also))
            self._reject(path, f"a {family.name} has no {name!r}; it has {known}", "attr")
            return ()
        return (found,)

    def _point(self, path: Path, entry: Path, rom: Rom, quantity: Quantity, family: Family) -> DevicePlan:
        """Plan one quantity. Raises :class:`AttributeProblem`."""
        attributes = applicable(self._config, path, is_number=quantity.what is not What.SWITCH)
        has_name = "attr" in self._config.own(path)
        more = quantity.below if len(family.quantities) > 1 else Path()
        here = path if has_name or not more else path / more

        def where(key: str) -> Path | None:
            giver = self._config.above(path, key)
            if giver is None or self._config.own(giver)[key] is False:
                return None
            if self._config.own(giver)[key] is True:
                return src_below(where("dest") or where("state"))
            base = attribute_path(key, self._config.own(giver)[key])
            if giver == path and (has_name or not more):
                return base
            return base / more if giver in (path, entry) else base / str(rom) / more

        dest, src, state = where("dest"), where("src"), where("state")
        if src is not None and not quantity.writable and has_name:
            raise AttributeProblem("src", f"{quantity.name} of a {family.name} cannot be set")
        # On a device with several quantities, kind and unit apply only to those without a kind of their own.
        is_meant = has_name or len(family.quantities) == 1 or quantity.kind is None
        kind, unit = read_meaning(attributes) if is_meant else (None, None)
        output, details = None, read_details(attributes)
        if src is not None and quantity.writable:
            both_ways = read_converter(attributes, both_ways=True, takes_text=False)
            rules = read_rules(attributes, takes_text=False)
            meaning = kind or (quantity.kind if both_ways == IDENTITY else None)
            output = Output(here, src, state, both_ways, rules, read_turn(attributes), meaning, unit, details)
        if dest is None and output is None and (has_name or src is None):
            raise AttributeProblem(
                "dest",
                "there is no path to write to, here or in an entry above; add one, such as dest: home.attic.temp",
            )
        converter = read_converter(attributes, both_ways=False)
        plan = DevicePlan(here, rom, dest, _settings(attributes), quantity, converter, output, kind, unit, details)
        self._check_duplicates(path, plan)
        return plan

    def _check_duplicates(self, path: Path, plan: DevicePlan) -> None:
        server = self._config.above(path, "server") or self._config.root
        other = self._seen.setdefault((server, plan.key), path)
        if other != path:
            raise AttributeProblem("", f"{plan.rom} {plan.quantity.name} is configured at {other} already")
        other = path if plan.dest is None else self._dests.setdefault(plan.dest, path)
        if other != path:
            raise AttributeProblem("dest", f"{plan.dest} is the dest of {other} already")

    def _servers(self) -> Iterator[tuple[Path, ServerPlan]]:
        """The servers that have something to do."""
        for path in self._server_paths():
            attributes = self._config.inherited(path)
            try:
                base = as_path(attributes["dest"]) if "dest" in attributes else None
            except PathError as error:
                giver = self._config.above(path, "dest") or path
                if giver not in self._bad:
                    self._reject(giver, str(error), "dest")
                continue
            if path in self._entries or not attributes.get("enabled", True):
                base = None
            devices = tuple(self._devices.get(path, ()))
            if base is None and not devices:
                continue
            host, port = parse_server(attributes.get("server", DEFAULT_SERVER))
            yield (
                path,
                ServerPlan(
                    host,
                    port,
                    rescan_s=attributes.get("rescan", DEFAULT_RESCAN_S),
                    devices=devices,
                    base=base,
                    settings=_settings(attributes),
                    left_out=frozenset(self._left_out.get(path, ())),
                    alarm_s=attributes.get("alarm"),
                ),
            )

    def _server_paths(self) -> Iterable[Path]:
        """Return the valid entries that act as servers.

        The agent's own entry reads devices by itself only if it names a server, or no other entry does.
        """
        root = self._config.root
        named = [p for p in self._config if "server" in self._config.own(p) and self._usable(p)]
        if root not in named and self._usable(root) and (not named or root in self._devices):
            named.insert(0, root)
        return named


def _settings(attributes: dict[str, Any]) -> DeviceSettings:
    return DeviceSettings(
        interval_s=attributes.get("interval", DEFAULT_INTERVAL_S),
        precision=attributes.get("precision"),
        filter=read_filter(attributes),
        stale_after_s=math.inf if attributes.get("stale_after", 0) is None else attributes.get("stale_after"),
        low=attributes.get("low"),
        high=attributes.get("high"),
        set_alarm=attributes.get("set_alarm"),
    )
