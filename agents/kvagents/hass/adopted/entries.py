"""Turns chosen entities into the agent's entries, with paths, names and rooms. Pure."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from fnmatch import fnmatchcase
from itertools import chain, count
from typing import Any, Final

from kvagents.framework import Failed, as_path
from kvagents.framework.planning.fade import FADE
from kvagents.framework.toolbox.adoption import free_path
from kvagents.framework.toolbox.moved_in import HOME, MAIN_BELOW, attribute_of, entity_path, trigger_name
from kvagents.framework.toolbox.text import slug
from kvagents.hass.adopted.parts import (
    PARTS,
    STATE,
    AdoptedPart,
    EntityState,
    attribute_part,
    is_numeric,
    to_unit,
    unit_of,
)
from kvagents.hass.adopted.states import is_exported
from kvnode.core.path import Path
from kvnode.data.subtrees import ABOUT
from kvnode.model.device_classes import BINARY_KINDS, Meaning, meaning_of
from kvnode.model.device_model.functions import FUNCTIONS
from kvnode.model.kinds import kind

_RENEWED: Final = ("area_id", "device_id", "device_class", "members")
"""The attributes that go when Home Assistant no longer gives them."""
_WITH_CLASS: Final = ("cover", "switch", "button", "binary_sensor")
_SHARED: Final = ("entity", "id", "hass_name", "device", "category", "device_class", "members", "enabled")
"""The attributes that an entity's entry holds for all its parts."""
_CATEGORIES: Final = {"config": "setting", "diagnostic": "diagnostic"}
_COLOURS: Final = {"hs", "xy", "rgb", "rgbw", "rgbww"}
_LIMITS: Final = {
    STATE: ("min", "max"),
    "setpoint": ("min_temp", "max_temp"),
    "colour_temp": ("min_color_temp_kelvin", "max_color_temp_kelvin"),
}


@dataclass(frozen=True, slots=True)
class Entity:
    """An entity, with its entries in the registries. They are empty where it has none."""

    name: str
    state: EntityState
    registered: Mapping[str, Any] = field(default_factory=dict)
    device: Mapping[str, Any] = field(default_factory=dict)
    area: Mapping[str, Any] = field(default_factory=dict)

    @property
    def domain(self) -> str:
        """The part of its name before the dot."""
        return self.name.partition(".")[0]

    @property
    def title(self) -> str:
        """The name that people see."""
        return str(self.state.attributes.get("friendly_name") or self.name.partition(".")[2])

    @property
    def device_name(self) -> str:
        """The name of its device, or nothing."""
        return str(self.device.get("name_by_user") or self.device.get("name") or "")


def entities_of(states: Mapping[str, EntityState], *registries: Sequence[Mapping[str, Any]]) -> list[Entity]:
    """Join the states with the registries of entities, devices and areas."""
    registered, devices, areas = (
        {one[key]: one for one in registry}
        for key, registry in zip(("entity_id", "id", "area_id"), registries, strict=True)
    )
    found = []
    for name, state in sorted(states.items()):
        own = registered.get(name, {})
        device = devices.get(own.get("device_id"), {})
        parent = devices.get(device.get("parent_device_id"), {})
        area = areas.get(own.get("area_id") or device.get("area_id") or parent.get("area_id"), {})
        found.append(Entity(name, state, own, device, area))
    return found


def choose(
    entities: Sequence[Entity], areas: Iterable[str], devices: Iterable[str], patterns: Iterable[str]
) -> list[Entity]:
    """Return the entities of these areas and devices, and those that match. Raises Failed for a name without any."""
    chosen: dict[str, list[Entity]] = {}
    for name in areas:
        chosen[f"the area {name}"] = [one for one in entities if _is(name, one.area, "area_id", "name")]
    for name in devices:
        chosen[f"the device {name}"] = [one for one in entities if is_named(name, one.device)]
    for pattern in patterns:
        chosen[f"the name {pattern}"] = [one for one in entities if fnmatchcase(one.name, pattern.lower())]
    for what, found in chosen.items():
        if not found:
            raise Failed("not_found", f"Home Assistant has no entity with {what}")
    names = {one.name for found in chosen.values() for one in found}
    return [one for one in entities if one.name in names]


def is_named(name: str, device: Mapping[str, Any]) -> bool:
    """Return True if this is the id or a name of an entry of the device registry."""
    return _is(name, device, "id", "name", "name_by_user")


def _is(name: str, registered: Mapping[str, Any], *keys: str) -> bool:
    return any(slug(name) == slug(str(registered[key])) for key in keys if registered.get(key))


class Adoption:
    """Collects the `entries` for entities. An entity that was adopted before keeps its entries and paths.

    `old` are the entries at and below `root`, and `taken` the paths that are in use. An entity that rules await goes to
    its paths in `awaited`, and keeps Home Assistant's units.
    """

    def __init__(
        self,
        root: Path,
        into: Path,
        degrees: str,
        old: Mapping[Path, Any],
        taken: Collection[Path],
        awaited: Mapping[str, set[Path]] | None = None,
    ) -> None:
        self._awaited: Final = awaited or {}
        self.entries: Final[dict[Path, Any]] = {}
        self.paths: Final[dict[str, Path]] = {}
        self.skipped: Final[dict[str, str]] = {}
        """The reason for each entity that is left out."""
        self._root: Final = root
        self._into: Final = into
        self._degrees: Final = degrees
        self._old: Final = {path: value for path, value in old.items() if isinstance(value, dict)}
        self._known: Final = {
            value[key]: path for path, value in self._old.items() for key in ("entity", "id") if key in value
        }
        dests = (value[key] for value in self._old.values() for key in ("dest", "state") if key in value)
        self._taken: Final = {*taken, *map(as_path, dests)}
        self._places: Final[dict[str, Path]] = {}
        self._device_paths: Final[set[Path]] = set()

    def add_all(self, entities: Sequence[Entity], ids: Collection[str]) -> None:
        """Adopt these entities. `ids` are all ids of the registry, to tell a replaced entity from a renamed one."""
        for entity in sorted(entities, key=lambda one: len(PARTS.get(one.domain, ())) < 2):  # parts have fixed names
            before = self._known.get(entity.registered.get("id"))
            if (
                before is None
                and entity.name in self._known
                and self._old[self._known[entity.name]].get("id") not in ids
            ):
                before = self._known[entity.name]
            if is_exported(entity.registered):
                self.skipped[entity.name] = "it comes from kvnode"
            elif entity.domain not in PARTS:
                self.skipped[entity.name] = f"the domain {entity.domain} is not supported"
            elif before is not None:
                self._keep(entity, before)
            else:
                self._add(entity)

    def _keep(self, entity: Entity, entry: Path) -> None:
        """Renew an entity's identity, and add the parts that it has gained."""
        old = {key: value for key, value in self._old[entry].items() if key not in _RENEWED}
        old = _age_limit(entity) | old
        self.entries[entry] = old | _identity(entity)
        main = self._old.get(entry / STATE, old)
        if "dest" not in main:
            return
        path = self.paths[entity.name] = as_path(main["dest"])
        if (alias := self.alias_of(entity)) is not None and path != entity_path(alias):
            self.skipped[entity.name] = f"rules use {entity_path(alias)}, but it was adopted elsewhere; see kv rename"
        base = path.parent if entity.domain in MAIN_BELOW else path
        parts = self._parts(entity)
        new = {name: part for name, part in parts.items() if name != STATE and entry / name not in self._old}
        if new and "part" in old:  # the entry of the entity was also that of its only part
            self.entries[entry / STATE] = {key: old[key] for key in old if key not in _SHARED}
            self.entries[entry] = {key: old[key] for key in old if key in _SHARED} | _identity(entity)
        for name, part in new.items():
            dest = base / name if alias is not None else free_path(base, name, self._taken)
            self.entries[entry / name] = self._point(entity, name, part, dest)

    def alias_of(self, entity: Entity) -> str | None:
        """Return the id by which rules await an entity. Without the registry, the importer knew only its id there."""
        aliases = (entity.name, f"{entity.domain}.{entity.registered.get('id')}")
        return next((alias for alias in aliases if alias in self._awaited), None)

    def _parts(self, entity: Entity) -> dict[str, AdoptedPart]:
        """Return the entity's parts, and those that rules await.

        Home Assistant ignores what a lamp cannot do, so a part that it lacks still takes commands.
        """
        usual = PARTS[entity.domain]
        parts = {name: part for name, part in usual.items() if _has(entity, name, part)}
        paths = self._awaited.get(self.alias_of(entity) or "", ())
        for name in sorted({str(path[3]) for path in paths if len(path) > 3} - {*parts, MAIN_BELOW.get(entity.domain)}):
            part = usual.get(name) or attribute_part(attribute_of(entity.domain, name))
            is_ignored = entity.domain == "light" and part.call is not None
            parts[name] = replace(part, read=None) if is_ignored else part
        return parts

    def _point(self, entity: Entity, name: str, part: AdoptedPart, dest: Path) -> dict[str, Any]:
        self._taken.add(dest)
        point = {"part": name, "dest" if part.read else "state": str(dest), **self._meaning(entity, name, part)}
        if name not in PARTS[entity.domain]:
            point["attribute"] = part.attribute
        if part.call is not None:
            point["src"] = True
        if name == STATE:
            point |= _age_limit(entity)
        if name == FADE or (part.read is None and not part.is_action):
            point["category"] = "setting"  # it takes a map or has no effect, so it has no place on the board
        return point

    def _add(self, entity: Entity) -> None:
        parts, alias = self._parts(entity), self.alias_of(entity)
        place, path = self._path(entity) if alias is None else (HOME / tuple(alias.split(".")),) * 2
        type = entity.domain if entity.domain in FUNCTIONS else None
        shared = _identity(entity)
        if type or entity.device or "members" in shared:
            is_whole = alias is None and (path == place or not type)
            names = {"name": entity.device_name if is_whole else entity.title, "type": type}
            about = {**names, "maker": entity.device.get("manufacturer"), "model": entity.device.get("model")}
            shared["device"] = {"path": str(path if type or not entity.device else place)} | {
                k: str(v) for k, v in about.items() if v
            }
        if category := _CATEGORIES.get(entity.registered.get("entity_category", "")):
            shared["category"] = category
        entry = free_path(self._root / entity.domain, entity.name.partition(".")[2], self._old.keys())
        self.entries[entry] = shared
        self.entries[ABOUT / path] = {"name": entity.title}
        if alias is not None and entity.area:
            self.entries[ABOUT / path]["area"] = entity.area["name"]
        for name, part in parts.items():
            below = MAIN_BELOW.get(entity.domain) if name == STATE else name
            dest = path if below is None else free_path(path, below, self._taken if alias is None else ())
            if len(parts) == 1:
                shared |= self._point(entity, name, part, dest)
            else:
                self.entries[entry / name] = self._point(entity, name, part, dest)
            if name == STATE:
                self.paths[entity.name] = dest
                options = entity.state.attributes.get("options") or entity.state.attributes.get("hvac_modes")
                if isinstance(options, list):
                    self.entries.setdefault(ABOUT / dest, {})["options"] = [str(one) for one in options]

    def _path(self, entity: Entity) -> tuple[Path, Path]:
        """Return the path of the entity's device, and its own."""
        area = slug(entity.area.get("name", ""))
        place = self._into
        if area:
            place /= (area,)
            self.entries[ABOUT / place] = {"name": entity.area["name"], "area": entity.area["name"]}
        own = _without(slug(entity.title), area) or slug(entity.name)
        if device := _without(slug(entity.device_name), area):
            key = f"{area}/{entity.device['id']}"
            if key not in self._places:
                self._places[key] = free_path(place, device, self._device_paths)
                self._device_paths.add(self._places[key])
            place = self._places[key]
            self.entries.setdefault(ABOUT / place, {"name": entity.device_name})
            if own == device and place not in self._taken:
                self._taken.add(place)
                return place, place
            own = entity.domain if own == device else _without(own, device)
        path = free_path(place, own if own != "set" else "set_", self._taken)
        self._taken.add(path)
        return place, path

    def _meaning(self, entity: Entity, name: str, part: AdoptedPart) -> dict[str, Any]:
        """Return the kind, the units here and there, and the limits."""
        there = unit_of(entity.domain, name, entity.state, self._degrees)
        kind_name = part.kind or (_kind_of(entity) if name == STATE else None)
        here = there if kind_name is None else kind(kind_name).unit
        if self.alias_of(entity) is not None:
            here = there or here
            is_untyped = entity.domain == "sensor" and kind_name == "text" and "options" not in entity.state.attributes
            kind_name = None if is_untyped else kind_name  # the rules may take it for a number
        found = {"kind": kind_name, "unit": here, "hass_unit": None if there == here else there}
        for key, attribute in zip(("min", "max"), _LIMITS.get(name, ()), strict=False):
            limit = entity.state.attributes.get(attribute)
            if part.call is not None and part.kind != "text" and type(limit) in (int, float):
                found[key] = to_unit(limit, there, here)
        return {key: value for key, value in found.items() if value is not None}


def _identity(entity: Entity) -> dict[str, Any]:
    """Home Assistant leaves hidden and auxiliary entities out when an action names their area or device."""
    registered = entity.registered
    found = {
        "entity": entity.name,
        "id": registered.get("id"),
        "hass_name": entity.state.attributes.get("friendly_name"),
    }
    if not registered.get("entity_category") and not registered.get("hidden_by"):
        found |= {"area_id": entity.area.get("area_id"), "device_id": entity.device.get("id")}
    if entity.domain in _WITH_CLASS:
        found["device_class"] = registered.get("device_class") or entity.state.attributes.get("device_class")
    identity: dict[str, Any] = {key: str(value) for key, value in found.items() if value}
    members = entity.state.attributes.get("group_entities") or entity.state.attributes.get("entity_id")
    if isinstance(members, list) and entity.domain != "scene":
        identity["members"] = [str(member) for member in members]
    return identity


def trigger_entries(
    triggers: Iterable[tuple[str | None, Mapping[str, Any]]], old: Mapping[str, Any], awaited: Collection[str] = ()
) -> dict[str, Any]:
    """Add the triggers that belong to no entity to those adopted before.

    Each comes with the name of its device, or with None if it is wanted only in case rules await it.
    """
    found = dict(old)
    for device, given in triggers:
        trigger = {key: value for key, value in given.items() if key != "metadata"}
        if "entity_id" not in trigger and trigger_name(trigger) in awaited:
            found[trigger_name(trigger)] = trigger
        elif device is not None and "entity_id" not in trigger and trigger not in found.values():
            base = slug(f"{device} {trigger.get('subtype', '')} {trigger.get('type', '')}")
            names = chain([base], (f"{base}_{number}" for number in count(2)))
            found[next(name for name in names if name not in found)] = trigger
    return found


def _without(name: str, prefix: str) -> str:
    return name.removeprefix(f"{prefix}_") if prefix else name


def _has(entity: Entity, name: str, part: AdoptedPart) -> bool:
    attributes = entity.state.attributes
    modes = set(attributes.get("supported_color_modes") or ())
    if entity.domain == "light" and name != STATE and not part.needs:
        return bool({"brightness": modes - {"onoff"}, "colour_temp": "color_temp" in modes}.get(name, modes & _COLOURS))
    if part.call is None and part.attribute is not None:
        return attributes.get(part.attribute) is not None
    return not part.needs or entity.state.supports(part.needs)


def _kind_of(entity: Entity) -> str | None:
    """Find the kind for a device class, provided that the units agree."""
    device_class = str(entity.state.attributes.get("device_class"))
    if entity.domain == "binary_sensor":
        return BINARY_KINDS.get(device_class, "switch")
    if device_class == "timestamp":
        return "time"
    if entity.domain == "sensor" and not is_numeric(entity.state):
        return "text"
    return _number_meaning(entity).kind or ("percent" if entity.state.unit == "%" else None)


def _number_meaning(entity: Entity) -> Meaning:
    attributes = entity.state.attributes
    return meaning_of(
        str(attributes.get("device_class")),
        entity.state.unit or "",
        is_setting=entity.domain != "sensor",
        state_class=str(attributes.get("state_class")),
    )


def _age_limit(entity: Entity) -> dict[str, None]:
    """Return the attribute that keeps a sensor fresh if it may show a target. A number takes commands, and has none."""
    return {"stale_after": None} if entity.domain == "sensor" and _number_meaning(entity).may_be_target else {}
