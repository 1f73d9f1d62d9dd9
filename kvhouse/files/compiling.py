"""Turns the sections of a house into entries of the tree. Pure.

An *agent key* is a path below ``agent``, in which the name ``house`` may be left out: ``knx`` is ``agent.knx.house``. A
value's binding lies directly below its agent key, so that it inherits nothing by accident.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Collection, Iterable, Mapping
from contextlib import suppress
from functools import cache
from ipaddress import IPv4Address
from numbers import Real
from pathlib import Path as FilePath
from typing import Any, Final
from zoneinfo import ZoneInfo, available_timezones

from kvagents.framework import AgentKind, AttributeProblem, checker_for
from kvagents.framework.running import registry
from kvhouse.files.errors import Invalid, Where
from kvhouse.files.folder import ADDRESS, BACKUP, IN_LOCALE, ON_TRIAL, ZONE, Item, Sections
from kvhouse.files.model import Host, House, Origin
from kvhouse.files.placing import HOUSE_RULES, place_agents
from kvnode.codec.values import ValueCodecError, from_json
from kvnode.core.path import Path, PathError
from kvnode.data.schemas import read_schema
from kvnode.data.subtrees import ABOUT
from kvnode.data.text.scalars import unpadded
from kvnode.data.text.spelling import did_you_mean
from kvnode.model.about import About
from kvnode.model.applied import FILES, RECORD
from kvnode.model.device_model import PartRole
from kvnode.model.device_model.doors import DOOR, MAX_CONTACTS
from kvnode.model.kinds import KindError, device_types, kinds
from kvnode.model.kinds import kind as find_kind
from kvnode.model.lead import PREFERRED
from kvnode.model.literals import Domain, Misfit, word_of
from kvnode.model.locale import EXPECTED, LOCALE, Locale
from kvnode.model.point import describe
from kvnode.model.trial import TRIAL
from kvnode.model.units import conversion

DEFAULT_NAME: Final = "house"
SERVERS: Final = ("node", "broker", "web")
LABELS: Final[Mapping[str, type]] = {
    "name": str, "area": str, "options": list, "hass": bool, "id": str, "min": Real, "max": Real, "step": Real,
    "type": str, "entrance": bool, "members": list, "role": str, "icon": str, "confirm": bool, "adults": bool,
    "contacts": list, "travel": object, "hidden": bool,
}  # fmt: skip
"""The keys of a value that go to ``@.about``, with their types."""
_OWN: Final[Mapping[str, type]] = {**LABELS, "kind": str, "unit": str, "initial": object}
MISSING: Final = "missing"
_FLAGS: Final = ("set", MISSING, *(key for key, sort in LABELS.items() if sort is bool))
_LIMITS: Final = ("min", "max", "step")
_EXPECTED: Final = {str: "text", list: "a list", bool: "true or false", Real: "a number"}
_CHOICES: Final[Mapping[str, Collection[str]]] = {"type": device_types(), "role": tuple(PartRole)}
_DERIVED: Final = ("dest", "src", "state")
NAME: Final = re.compile(r"[A-Za-z0-9][A-Za-z0-9_-]{0,39}")
_NAME_RULE: Final = "use up to 40 letters, digits, '_' and '-'"


class Mistake(Exception):
    """A mistake in an item, at these nested keys."""

    def __init__(self, message: str, *keys: str) -> None:
        super().__init__(message)
        self.keys = keys


def compile_house(sections: Sections, *, skip_faulty: bool = False, absent_kinds: Collection[str] = ()) -> House:
    """Compile a house. Raises Invalid, with the mistakes of all items, unless these items are to be skipped.

    The `absent_kinds` of agent are accepted although they are not installed. Their entries then lack what only the
    plug-in can add, so such a house must not be applied.
    """
    return _Compiler(sections, absent_kinds).run(skip_faulty=skip_faulty)


def agent_path(key: str, kinds: Collection[str], others: Collection[str] = ()) -> Path:
    """Return the path for an agent key. `others` are the other keys that would be valid. Raises Mistake."""
    path = _path(key)
    if path[0] not in kinds:
        hint = did_you_mean(str(path[0]), [*kinds, *others]) or "; kv agent list shows the agent types"
        raise Mistake(f"unknown {'key' if others else 'agent type'}{hint}")
    return Path(("agent", *path, DEFAULT_NAME) if len(path) == 1 else ("agent", *path))


def _path(text: str) -> Path:
    try:
        path = Path.parse(text)
    except PathError as error:
        raise Mistake(str(error)) from None
    if not path:
        raise Mistake("expected a path, such as home.hall.lamp")
    return path


def _attributes(value: Any, *keys: str) -> dict[str, Any]:
    if value is not None and not isinstance(value, dict):
        raise Mistake("expected a map of attributes", *keys)
    return value or {}


def _plain(value: Any) -> Any:
    """Return a value as the tree stores it, with forms such as ``{$time: ...}`` resolved."""
    if isinstance(value, list):
        return [_plain(item) for item in value]
    if not isinstance(value, dict):
        return value
    if len(value) == 1 and next(iter(value)).startswith("$"):
        try:
            return from_json(dict(value))
        except ValueCodecError as error:
            raise Mistake(str(error)) from None
    return {key: _plain(item) if isinstance(item, (dict, list)) else item for key, item in value.items()}


class _Compiler:
    """Compiles one house."""

    def __init__(self, sections: Sections, absent_kinds: Collection[str]) -> None:
        self._sections: Final = sections
        self._kinds: Final = frozenset((*registry.known(), *absent_kinds))
        self._kind: Final = cache(_loaded)
        self._house: Final = House(
            folder=FilePath(next(iter(sections.texts), "")).parent,
            texts={FilePath(file).name: text for file, text in sections.texts.items()},
        )
        self._problems: Final[list[str]] = []
        self._keys: Final[dict[str, Path]] = {}

    def run(self, *, skip_faulty: bool) -> House:
        self._each("agents", self._agent)
        self._each("rules", self._rule)
        self._each("entries", self._entry)
        self._each("values", self._value)
        if skip_faulty:
            self._problems.clear()
        self._each("hosts", self._host)
        if not self._problems:
            self._add_zone()
            self._add_locale()
            self._add_address()
            self._add_backup()
            self._add_trial()
            self._place_agents()
        if self._problems:
            raise Invalid(self._problems)
        return self._house

    def _each(self, section: str, compile_item: Callable[[str, Item], None]) -> None:
        for name, item in self._sections.items[section].items():
            try:
                compile_item(name, item)
            except Mistake as mistake:
                self._problems.append(item.place_of(*mistake.keys).says(str(mistake)))
            except PathError as error:
                self._problems.append(item.where.says(str(error)))

    def _add(self, path: Path, value: Any, item: Item, binding: str | None = None) -> None:
        if path in self._house.entries:
            first = self._house.origins[path].item.where
            raise Mistake(f"{first.key} in {first.file}, line {first.line}, defines {path} too")
        if path[0] == "agent" and len(path) > 2 and path[:3] not in self._house.agents:
            self._add_agent(Path(path[:3]), item.where)
        kind = self._kind(str(path[1])) if path[0] == "agent" and len(path) > 2 else None
        schema = None if kind is None else kind.schema
        if schema is not None and isinstance(value, dict) and (reworded := checker_for(schema).reworded(value)):
            self._house.reworded[path] = reworded
            value = value | reworded
        self._house.entries[path] = _plain(value)
        self._house.origins[path] = Origin(item, binding)

    def _add_agent(self, root: Path, where: Where) -> None:
        agent_path(str(Path(root[1:])), self._kinds)
        if not NAME.fullmatch(str(root[2])):
            raise Mistake(f"{root[2]!r} cannot be the name of an agent: {_NAME_RULE}")
        self._house.agents.setdefault(root, where)

    def _agent(self, key: str, item: Item) -> None:
        self._add(agent_path(key, self._kinds), _attributes(item.value), item)

    def _rule(self, name: str, item: Item) -> None:
        self._add(HOUSE_RULES / _path(name), _attributes(item.value), item)

    def _entry(self, text: str, item: Item) -> None:
        path = _path(text)
        if path.is_below(RECORD) or path.is_below(FILES):
            raise Mistake("kv apply maintains this entry")
        self._add(path, item.value, item)

    def _value(self, text: str, item: Item) -> None:
        path, given = _path(text), _attributes(item.value)
        given = given | {key: word for key in _FLAGS if (word := word_of(given.get(key))) is not None}
        given |= {key: unpadded(given[key]) for key in _LIMITS if key in given}
        if "set" in path:
            raise Mistake("a value cannot have an element 'set', which is for commands")
        if path[0] in ("@", "agent"):
            raise Mistake(f"{path[0]} is reserved; put this under entries")
        if path in self._house.values:
            raise Mistake(f"it is the same path as {self._house.values[path].where.key}")
        self._house.values[path] = item
        is_missing = given.pop(MISSING, False)
        if not isinstance(is_missing, bool):
            raise Mistake(f"expected {_EXPECTED[bool]}", MISSING)
        if is_missing:
            self._house.missing.add(path)
            given = {key: value for key, value in given.items() if key not in ("kind", "unit")}
        self._describe(text, path, given, item)

    def _describe(self, text: str, path: Path, given: Mapping[str, Any], item: Item) -> None:
        """Add the binding and the annotation of a value."""
        keys = [key for key in given if key not in _OWN and key != "set"]
        places = [self._binding_place(key) for key in keys]
        for place in places:
            self._add_agent(Path(place[:3]), item.where)
        _check_own(given)
        if len(keys) > 1:
            raise Mistake(f"a value has one agent, and this one has {keys[0]} already", keys[1])
        if not keys and given.get("set"):
            raise Mistake("only a value with an agent takes commands; any other can simply be written", "set")
        about = {key: given[key] for key in (LABELS if keys else _OWN) if key in given}
        if "initial" in given:
            if keys:
                raise Mistake("a value with an agent gets its first value from its device", "initial")
            about["initial"] = _initial(path, about)
        if keys:
            binding = _binding(text if ":" not in text else str(path), given, keys[0], self._kind(str(places[0][1])))
            self._add(places[0] / "-".join(map(str, path)), binding, item, keys[0])
        if about:
            self._add(Path(ABOUT + path), about, item)

    def _binding_place(self, key: str) -> Path:
        if key not in self._keys:
            try:
                place = agent_path(key, self._kinds, (*_OWN, "set", MISSING))
            except Mistake as mistake:
                raise Mistake(str(mistake), key) from None
            if len(place) > 3 and place not in self._house.entries:
                raise Mistake(f"it is not in agents{did_you_mean(key, self._sections.items['agents'])}", key)
            self._keys[key] = place
        return self._keys[key]

    def _host(self, name: str, item: Item) -> None:
        if not NAME.fullmatch(name):
            raise Mistake(f"this cannot be the name of a host: {_NAME_RULE}")
        host = self._house.hosts[name] = Host(name)
        for key, options in _attributes(item.value).items():
            if key == "lead":
                self._lead(host, options, item)
                continue
            _attributes(options, key)
            own = Item(options, item.place_of(key))
            if key in SERVERS:
                host.servers[key] = own
                continue
            try:
                root = agent_path(key, self._kinds, (*SERVERS, "lead"))
                if len(root) > 3:
                    raise Mistake(f"a host runs whole agents, such as {Path(root[1:3])}")
                self._add_agent(root, own.where)
            except Mistake as mistake:
                raise Mistake(str(mistake), key) from None
            host.agents[root] = own
        if host.has_view:
            if host.may_lead and "lead" in item.value:
                raise Mistake("a host with a view cannot lead; remove one of the two", "lead")
            host.may_lead = False

    def _lead(self, host: Host, given: Any, item: Item) -> None:
        if str(given).strip().lower() in ("prefer", "preferred"):
            self._add(PREFERRED / (host.name,), True, item)
        elif word_of(given) is None:
            raise Mistake("expected true, false or prefer", "lead")
        else:
            host.may_lead = bool(word_of(given))

    def _place_agents(self) -> None:
        hosts = self._house.hosts
        if not hosts:
            hosts[DEFAULT_NAME] = Host(DEFAULT_NAME)
        if len(hosts) == 1:
            (host,) = hosts.values()
            host.agents = dict.fromkeys(self._house.agents) | host.agents
            return
        self._problems.extend(place_agents(self._house))

    def _add_locale(self) -> None:
        item = self._sections.settings.get(IN_LOCALE)
        if item is None:
            return
        if (locale := Locale.from_value(item.value)) is None:
            self._problems.append(item.where.says(EXPECTED))
        else:
            self._house.entries[LOCALE] = locale.text
            self._house.origins[LOCALE] = Origin(item)

    def _add_address(self) -> None:
        item = self._sections.settings.get(ADDRESS)
        if item is None:
            return
        with suppress(ValueError):
            address = IPv4Address(str(item.value).strip())
            if not (address.is_loopback or address.is_multicast or address.is_unspecified or address.is_reserved):
                self._house.address = str(address)
                return
        self._problems.append(item.where.says("expected a free IPv4 address, such as 192.168.1.10"))

    def _add_backup(self) -> None:
        item = self._sections.settings.get(BACKUP)
        if item is None:
            return
        if isinstance(item.value, bool) or (isinstance(item.value, str) and item.value.startswith("/")):
            self._house.backup = item.value
        elif item.value in ("off", "no"):
            self._house.backup = False
        else:
            self._problems.append(item.where.says("expected the full path of a folder, such as /mnt/usb, or false"))

    def _add_trial(self) -> None:
        item = self._sections.settings.get(ON_TRIAL)
        if item is None:
            return
        if word_of(item.value) is None:
            self._problems.append(item.where.says("expected true or false"))
        elif word_of(item.value):
            self._house.entries[TRIAL] = True
            self._house.origins[TRIAL] = Origin(item)

    def _add_zone(self) -> None:
        zone = self._sections.settings.get(ZONE)
        if zone is None:
            return
        try:
            ZoneInfo(zone.value)
        except (KeyError, ValueError, TypeError, OSError):
            hint = did_you_mean(str(zone.value), available_timezones())
            self._problems.append(zone.where.says(f"expected a time zone, such as Europe/Berlin{hint}"))
            return
        self._house.zone = zone.value
        for root in self._house.agents:
            own = self._house.entries.get(root, {})
            entries = (entry for path, entry in self._house.entries.items() if path.is_below(root))
            if isinstance(own, dict) and _has_zone(self._kind(str(root[1])), entries):
                self._house.entries[root] = {"zone": zone.value} | own


def _loaded(name: str) -> AgentKind[Any] | None:
    try:
        return registry.load(name, to_plan=True)
    except registry.RegistryError:  # the checks report it
        return None


def _has_zone(kind: AgentKind[Any] | None, entries: Iterable[Any]) -> bool:
    """Return True if an agent takes a zone. Its schema may limit that to agents with a certain attribute."""
    if kind is None:
        return False
    if any(option.key == "zone" for option in kind.options):
        return True
    zone = None if kind.schema is None else read_schema(kind.schema)["properties"].get("zone")
    if zone is None or "x-only-for" not in zone:
        return zone is not None
    return any(isinstance(entry, dict) and zone["x-only-for"] in entry for entry in entries)


def _check_icon(name: str | None) -> None:
    if name is None:
        return
    from kvagents.web.icons import icon_names

    if name not in icon_names():
        raise Mistake(f"expected the name of a Lucide icon{did_you_mean(name, sorted(icon_names()))}", "icon")


def _check_own(given: Mapping[str, Any]) -> None:
    for key, value in given.items():
        if key in _OWN and (not isinstance(value, _OWN[key]) or (_OWN[key] is Real and isinstance(value, bool))):
            raise Mistake(f"expected {_EXPECTED[_OWN[key]]}", key)
        if key in _CHOICES and value not in _CHOICES[key]:
            raise Mistake(f"expected one of {', '.join(_CHOICES[key])}{did_you_mean(value, _CHOICES[key])}", key)
    _check_limits(given)
    _check_door(given)
    _check_icon(given.get("icon"))
    if not all(isinstance(member, str) for member in given.get("members", ())):
        raise Mistake("expected a list of paths", "members")
    if not isinstance(given.get("set", False), (bool, str)):
        raise Mistake("expected true, or the path that takes the commands", "set")
    if "kind" not in given:
        return
    try:
        usual = find_kind(given["kind"]).unit
    except KindError as error:
        raise Mistake(str(error), "kind") from None
    unit = given.get("unit", usual)
    if usual is not None and unit != usual and conversion(unit, usual) is None:
        raise Mistake(f"{unit} is not a unit of {given['kind']}, such as {usual}", "unit")


def _check_door(given: Mapping[str, Any]) -> None:
    for key in ("contacts", "travel"):
        if key in given and given.get("type") != DOOR:
            raise Mistake("this is for a door that a relay moves: add type: door", key)
    if "travel" in given and About.from_value(given).travel is None:
        raise Mistake("expected the time from one end to the other, such as 20 s", "travel")
    if "contacts" in given:
        count = len(set(About.from_value(given).contacts))
        if count != len(given["contacts"]) or not 1 <= count <= MAX_CONTACTS:
            raise Mistake("expected the path of the contact at the closed end, and at most one other", "contacts")


def _check_limits(given: Mapping[str, Any]) -> None:
    if given.get("step", 1) <= 0:
        raise Mistake("expected a number above 0", "step")
    if "min" in given and given.get("max", given["min"]) < given["min"]:
        raise Mistake(f"it is below min, which is {given['min']}", "max")
    kind = kinds().get(given.get("kind", ""))
    for key in _LIMITS:
        if key in given and kind is not None and kind.type != "number" and kind.name != "week":
            raise Mistake(f"a value of the kind {kind.name} is not a number", key)


def _initial(path: Path, about: Mapping[str, Any]) -> Any:
    try:
        return Domain.for_writing(describe(path, None, About.from_value(about))).fit(about["initial"])
    except Misfit as error:
        raise Mistake(str(error), "initial") from None


def _binding(text: str, given: Mapping[str, Any], key: str, kind: AgentKind[Any] | None) -> dict[str, Any]:
    """Return the entry that binds a value to its agent."""
    own, command = _attributes(given[key], key), given.get("set", False)
    for derived in _DERIVED:
        if derived in own:
            raise Mistake("this follows from the value's path, and from its key 'set'", key, derived)
    binding = {**own, **{name: given[name] for name in ("kind", "unit") if name in given}}
    try:
        attribute = "dest" if kind is None else kind.value_attribute(own, takes_commands=bool(command))
    except AttributeProblem as error:
        raise Mistake(str(error), key, error.key) from None
    binding[attribute] = text
    if command:
        binding["src"] = f"{text}.set" if command is True else command
    return binding
