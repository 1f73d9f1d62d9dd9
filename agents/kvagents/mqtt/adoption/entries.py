"""Plans the agent's entries for announced devices: one for each point, at ``ROOT.DEVICE.NAME``. Pure.

An entry's ``announced`` identifies its entity, and has a checksum of the announced settings. Adopting again
thus finds an entry wherever the user has moved it, and renews its ``entity`` only if the user has not edited that.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from typing import Any, Final, NamedTuple

from kvagents.framework.toolbox.adoption import element_of, free_path
from kvagents.framework.toolbox.moved_in import Awaited, entity_path
from kvagents.mqtt.discovery import (
    Entity,
    checksum,
    entity_id_of,
    entity_of,
    is_control,
    map_in,
    part_binding,
    parts_in,
    path_in,
)
from kvagents.mqtt.platforms import STATE, AnnouncedPart, NotUnderstood, left_out
from kvagents.mqtt.platforms.purpose import is_main_feature
from kvnode.core.path import Path
from kvnode.data.subtrees import ABOUT
from kvnode.model.device_classes import spelled

from .devices import AnnouncedDevice
from .gateways import is_address

READ_ONLY: Final = "read-only: its commands are not understood"
_ADOPTED_KEYS: Final = frozenset(
    {"dest", "src", "kind", "unit", "category", "stale_after", "entity_id", "part", "entity", "device", "announced"}
)
RENEWED: Final = "renewed"
EDITED: Final = "the device announces other settings, but yours are kept"
_FOLLOWING: Final = ("src", "kind", "unit", "stale_after")
"""The attributes that follow from the announcement, unless the user has changed them."""


class ProposedEntry(NamedTuple):
    """An entry to write, or None with the reason why there is none. A `note` beside an entry names what it lacks."""

    path: Path
    entry: dict[str, Any] | None
    note: str = ""


def main_path(entry: Mapping[str, Any]) -> Path | None:
    """Return the path of the entity that an entry is a part of."""
    point = path_in(entry, "dest")
    return point if point is None or entry.get("part") == STATE or len(point) == 1 else point.parent


def area_of(device: AnnouncedDevice, dest: Path) -> dict[Path, Any]:
    """Return the annotation for a device that suggests an area."""
    if "area" not in device.details:
        return {}
    name = {} if is_address(device.name) else {"name": device.name}
    return {ABOUT / dest: {**name, "area": device.details["area"]}}


def without_announcements(entries: Mapping[Path, Any]) -> dict[Path, Any]:
    """Replace the entries that adoption would write again as they are by one request for each device."""
    kept = {path: entry for path, entry in entries.items() if not _is_as_announced(path, entry)}
    requested = {entry.get("adopt_device") for entry in kept.values() if isinstance(entry, dict)}
    for path in entries.keys() - kept.keys():
        device = entries[path]["device"]
        if device["id"] not in requested and not entries[path]["announced"].get("requested"):
            kept[path.parent] = {**kept.get(path.parent, {}), "adopt_device": device["id"], "dest": str(device["path"])}
    return kept


def _is_as_announced(path: Path, entry: Any) -> bool:
    if not isinstance(entry, dict) or not entry.keys() <= _ADOPTED_KEYS or len(path) < 5:
        return False
    device, point = path_in(map_in(entry, "device"), "path"), path_in(entry, "dest")
    if device is None or point is None or not point.is_below(device) or "id" not in entry["device"]:
        return False
    has_its_name = "_".join(map(str, point[len(device) :])) == path[-1]
    return has_its_name and map_in(entry, "announced").get("checksum") == checksum(entry.get("entity"))


class Adoption:
    """Plans entries below `root`, beside the `known` ones.

    `times` has the time of each retained announcement, by topic. Without it, all count as retained. A new entity takes
    over the paths of its entity id, if they are `awaited` for its device.
    """

    def __init__(
        self,
        root: Path,
        known: Mapping[Path, Any],
        times: Mapping[str, float] | None = None,
        awaited: Mapping[str, Awaited] | None = None,
    ) -> None:
        self._awaited: Final = awaited or {}
        self._root: Final = root
        self._times: Final = times
        self._places: Final[set[Path]] = set()
        """The paths of devices."""
        self._taken: Final = set(known)
        """The paths of entries and points."""
        self._entries: Final[dict[str, dict[str, tuple[Path, Mapping[str, Any]]]]] = {}
        """The adopted entries, by entity and part."""
        self._homes: Final[dict[str, Path]] = {}
        self._dests: Final[dict[str, Path]] = {}
        self._by_topic: Final[dict[str, list[tuple[Path, Mapping[str, Any]]]]] = {}
        for path, entry in known.items():
            if isinstance(entry, dict):
                self._note(path, entry)
        self.adopted: Final = set(self._dests)
        """The ids of the devices that have entries."""
        self._owned: Final = set(self._homes.values())

    def _note(self, path: Path, entry: Mapping[str, Any]) -> None:
        device = map_in(entry, "device")
        if "entity" in entry or "topic" in entry:
            self._taken.update(filter(None, [path_in(entry, "dest")]))
        if "announced" in entry:
            parts = self._entries.setdefault(str(map_in(entry, "announced").get("id")), {})
            parts[str(entry.get("part"))] = (path, entry)
            if (dest := path_in(device, "path")) is not None:
                self._homes[str(device.get("id"))], self._dests[str(device.get("id"))] = path.parent, dest
                self._places.add(dest)
        elif isinstance(entry.get("adopt_device"), str):
            self._homes.setdefault(entry["adopt_device"], path)
        elif isinstance(entry.get("topic"), str):
            self._by_topic.setdefault(entry["topic"], []).append((path, entry))

    def home(self, device: AnnouncedDevice) -> Path:
        """Return the path above the device's entries. Devices of one name get a number."""
        if device.id not in self._homes:
            self._homes[device.id] = self.free_home(element_of(device.name))
        return self._homes[device.id]

    def free_home(self, name: str) -> Path:
        """Take a path for a device's entries."""
        self._owned.add(path := free_path(self._root, name, self._owned))
        return path

    def free_dest(self, parent: Path, name: str) -> Path:
        """Take a path for a device."""
        self._places.add(path := free_path(parent, name, self._places))
        return path

    def dest(self, device: AnnouncedDevice, parent: Path) -> Path:
        """Return the path of a device: where it was adopted before, or else below `parent`."""
        if device.id not in self._dests:
            self._dests[device.id] = self.free_dest(parent, element_of(device.name))
        return self._dests[device.id]

    def rows(self, device: AnnouncedDevice, entities: list[Entity], dest: Path) -> Iterator[ProposedEntry]:
        """Yield the new entries for these entities of a device at `dest`, and the changed ones of all its entities."""
        wanted = {entity.id for entity in entities}
        for entity in device.entities:
            try:
                if entity.id in wanted or self._entries.get(entity.id):
                    yield from list(self._of_entity(device, entity, dest, entity.id in wanted))
            except NotUnderstood as error:
                yield ProposedEntry(self.home(device) / element_of(entity.name), None, str(error))

    def _of_entity(
        self, device: AnnouncedDevice, entity: Entity, dest: Path, is_wanted: bool
    ) -> Iterator[ProposedEntry]:
        parts, known = parts_in(entity), self._entries.setdefault(entity.id, {})
        name, base = self._place(device, entity, dest, parts)
        about = {"id": device.id, "path": str(dest), **{k: v for k, v in device.details.items() if k != "area"}}
        notes = [f"left out: {what}" for what in left_out(entity.settings)]
        if is_control(entity) and not any(part.write for part in parts.values()):
            notes.append(READ_ONLY)
        awaited = self._awaited.get(device.id, Awaited())
        moves_in = self._moves_in(entity, known, awaited)
        for part in parts.values():
            point = path_in(known[part.name][1], "dest") if part.name in known else None
            point = point or (base if part.name == STATE else base / part.name)
            entry = part_binding(entity, part, point, point / "set")
            if moves_in and part.name not in known:
                shown_unit = _unit_in(entry) if part.name == STATE else None
                entry |= awaited.binding(entry["entity_id"], part.name, entry, shown_unit and spelled(shown_unit))
                entry |= {"src": f"{entry['dest']}.set"} if "src" in entry else {}
                self._taken.add(entity_path(entry["entity_id"], part.name))
            announced = {"id": entity.id, "checksum": checksum(entry["entity"])}
            if self._times is None or entity.topic in self._times:
                announced["topic"] = entity.topic
            if is_main_feature(entity.component, entity.name, entity.settings):
                announced["main"] = True
            entry |= {"device": about, "announced": announced}
            is_new = self._read_by(entity, part) is None if part.name == STATE else is_wanted
            if part.name in known:
                yield from self._renewed(*known[part.name], entry)
            elif is_new:
                if device.id not in self.adopted and is_address(device.name) and dest[-1] == element_of(device.name):
                    announced["provisional"] = True
                path = free_path(self.home(device), name if part.name == STATE else f"{name}_{part.name}", self._taken)
                self._taken.update((path, base))
                known[part.name] = (path, entry)
                yield ProposedEntry(path, entry, "; ".join(notes))
                notes = []

    def _moves_in(self, entity: Entity, known: Mapping[str, tuple[Path, Mapping[str, Any]]], awaited: Awaited) -> bool:
        """Return True if the entity's points belong at the paths that imported rules use. Only one entity gets them."""
        if entity.component == "device_automation":
            return False
        entity_id = entity_id_of(entity)
        if known:
            return any(path_in(entry, "dest") == entity_path(entity_id, part) for part, (_, entry) in known.items())
        return entity_id in awaited.by_entity and entity_path(entity_id) not in self._taken

    def _place(
        self, device: AnnouncedDevice, entity: Entity, dest: Path, parts: Mapping[str, AnnouncedPart]
    ) -> tuple[str, Path]:
        """Return the name of an entity's entries, and the path of its main value."""
        known = [entry for _, entry in self._entries[entity.id].values()]
        if STATE in parts and (other := self._read_by(entity, parts[STATE])) is not None:
            known.append({**other, "part": STATE})
        for entry in known:
            if base := main_path(entry):
                return element_of(str(base[-1])), base
        base = free_path(dest, element_of(entity.name), self._taken)
        return str(base[-1]), base

    def _read_by(self, entity: Entity, part: AnnouncedPart) -> Mapping[str, Any] | None:
        """Return an entry with a ``topic`` and ``field`` of its own that already reads the same value."""
        if entity.component == "device_automation":
            return None
        settings = entity.settings
        keys = ("position_template",) if entity.component == "cover" else ("state_value_template", "value_template")
        template = next((str(settings[key]) for key in keys if settings.get(key)), "")
        selected = ["state"] if settings.get("schema") == "json" else re.findall(r"\w+", template.partition("|")[0])[1:]
        for reader in part.readers:
            for _, entry in self._by_topic.get(reader.filter, ()):
                if re.findall(r"\w+", str(entry.get("field", ""))) == selected:
                    return entry
        return None

    def _renewed(self, path: Path, old: Mapping[str, Any], new: dict[str, Any]) -> Iterator[ProposedEntry]:
        before = map_in(old, "announced").get("checksum")
        if before == new["announced"]["checksum"] and map_in(old, "device").get("name") == new["device"].get("name"):
            return
        if checksum(old.get("entity")) != before:
            if before != new["announced"]["checksum"]:
                yield ProposedEntry(path, None, EDITED)
            return
        renewed = {**old, "entity": new["entity"], "device": new["device"]}
        renewed["announced"] = {**map_in(old, "announced"), **new["announced"]}
        if _unit_in(old) != _unit_in(new) and self._times and (time := self._times.get(new["announced"].get("topic"))):
            renewed["announced"]["since"] = time
        original = _original(old)
        for key in _FOLLOWING:
            if old.get(key) == original.get(key):
                renewed[key] = new.get(key)
        if new.get("src") is None:
            renewed["src"] = None
        kept = {key: value for key, value in renewed.items() if value is not None or old.get(key, True) is None}
        yield ProposedEntry(path, kept, RENEWED)


def _unit_in(entry: Mapping[str, Any]) -> Any:
    return map_in(entry, "entity").get("unit_of_measurement") or map_in(entry, "entity").get("temperature_unit")


def _original(entry: Mapping[str, Any]) -> Mapping[str, Any]:
    """Return an entry as adoption wrote it, before any edits."""
    entity, point = entity_of("", entry["entity"]["platform"], "", "", entry["entity"]), path_in(entry, "dest")
    part = parts_in(entity).get(entry.get("part", STATE))
    return {} if part is None or point is None else part_binding(entity, part, point, point / "set")
