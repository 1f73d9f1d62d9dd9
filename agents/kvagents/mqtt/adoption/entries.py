"""Plans the agent's entries for announced devices: one for each point, at ``ROOT.DEVICE.NAME``. Pure.

An entry's ``announced`` identifies its entity, and has a checksum of the announced settings. Adopting again
thus finds an entry wherever the user has moved it, and renews its ``entity`` only if the user has not edited that.
"""

from __future__ import annotations

import json
import re
import zlib
from collections.abc import Container, Iterator, Mapping
from typing import Any, Final, NamedTuple

from kvagents.mqtt.discovery import Entity, NotUnderstood, element_of, is_control, map_in, part_binding, parts_in
from kvagents.mqtt.platforms import STATE, AnnouncedPart, left_out
from kvnode.core.path import Path, PathError
from kvnode.data.about import ABOUT

from .devices import AnnouncedDevice

READ_ONLY: Final = "read-only: its commands are not understood"
_ADOPTED_KEYS: Final = frozenset(
    {"dest", "src", "kind", "unit", "category", "stale_after", "entity_id", "part", "entity", "device", "announced"}
)


class ProposedEntry(NamedTuple):
    """An entry to write, or None with the reason why there is none. A `note` beside an entry names what it lacks."""

    path: Path
    entry: dict[str, Any] | None
    note: str = ""


def _checksum(settings: Any) -> int:
    return zlib.crc32(json.dumps(settings, sort_keys=True, default=str).encode())


def _free(parent: Path, name: str, taken: Container[Path]) -> Path:
    path, count = parent / name, 1
    while path in taken:
        count += 1
        path = parent / f"{name}_{count}"
    return path


def _path_in(entry: Mapping[str, Any], key: str) -> Path | None:
    given = entry.get(key)
    try:
        return Path.parse(given) if isinstance(given, str) else given if isinstance(given, Path) else None
    except PathError:
        return None


def area_of(device: AnnouncedDevice, dest: Path) -> dict[Path, Any]:
    """Return the annotation for a device that suggests an area."""
    return {ABOUT / dest: {"name": device.name, "area": device.details["area"]}} if "area" in device.details else {}


def without_announcements(entries: Mapping[Path, Any]) -> dict[Path, Any]:
    """Replace the entries that adoption would write again as they are by one request for each device."""
    kept = {path: entry for path, entry in entries.items() if not _is_as_announced(path, entry)}
    requested = {entry.get("adopt_device") for entry in kept.values() if isinstance(entry, dict)}
    for path in entries.keys() - kept.keys():
        device = entries[path]["device"]
        if device["id"] not in requested:
            kept[path.parent] = {**kept.get(path.parent, {}), "adopt_device": device["id"], "dest": str(device["path"])}
    return kept


def _is_as_announced(path: Path, entry: Any) -> bool:
    if not isinstance(entry, dict) or not entry.keys() <= _ADOPTED_KEYS or len(path) < 5:
        return False
    device, point = _path_in(map_in(entry, "device"), "path"), _path_in(entry, "dest")
    if device is None or point is None or not point.is_below(device) or "id" not in entry["device"]:
        return False
    has_its_name = "_".join(map(str, point[len(device) :])) == path[-1]
    return has_its_name and map_in(entry, "announced").get("checksum") == _checksum(entry.get("entity"))


class Adoption:
    """Plans entries below `root`, beside the `known` ones."""

    def __init__(self, root: Path, known: Mapping[Path, Any]) -> None:
        self._root: Final = root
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
            self._taken.update(filter(None, [_path_in(entry, "dest")]))
        if "announced" in entry:
            self._entries.setdefault(str(map_in(entry, "announced").get("id")), {})[str(entry.get("part"))] = (
                path,
                entry,
            )
            if (dest := _path_in(device, "path")) is not None:
                self._homes[str(device.get("id"))], self._dests[str(device.get("id"))] = path.parent, dest
        elif isinstance(entry.get("adopt_device"), str):
            self._homes.setdefault(entry["adopt_device"], path)
        elif isinstance(entry.get("topic"), str):
            self._by_topic.setdefault(entry["topic"], []).append((path, entry))

    def home(self, device: AnnouncedDevice) -> Path:
        """Return the path above the device's entries. Devices of one name get a number."""
        if device.id not in self._homes:
            self._homes[device.id] = _free(self._root, element_of(device.name), self._owned)
            self._owned.add(self._homes[device.id])
        return self._homes[device.id]

    def dest(self, device: AnnouncedDevice, parent: Path) -> Path:
        """Return the path of a device: where it was adopted before, or else below `parent`."""
        return self._dests.get(device.id) or parent / (self.home(device)[-1],)

    def rows(self, device: AnnouncedDevice, entities: list[Entity], dest: Path) -> Iterator[ProposedEntry]:
        """Yield the new and the changed entries for these entities of a device at `dest`."""
        for entity in entities:
            try:
                yield from list(self._of_entity(device, entity, dest))
            except NotUnderstood as error:
                yield ProposedEntry(self.home(device) / element_of(entity.name), None, str(error))

    def _of_entity(self, device: AnnouncedDevice, entity: Entity, dest: Path) -> Iterator[ProposedEntry]:
        parts, known = parts_in(entity), self._entries.setdefault(entity.id, {})
        name, base = self._place(device, entity, dest, parts)
        about = {"id": device.id, "path": str(dest), **{k: v for k, v in device.details.items() if k != "area"}}
        notes = [f"left out: {what}" for what in left_out(entity.settings)]
        if is_control(entity) and not any(part.write for part in parts.values()):
            notes.append(READ_ONLY)
        for part in parts.values():
            point = base if part.name == STATE else base / part.name
            entry = part_binding(entity, part, point, point / "set")
            entry |= {"device": about, "announced": {"id": entity.id, "checksum": _checksum(entry["entity"])}}
            if part.name in known:
                yield from self._renewed(*known[part.name], entry)
            elif part.name != STATE or self._read_by(entity, part) is None:
                path = _free(self.home(device), name if part.name == STATE else f"{name}_{part.name}", self._taken)
                self._taken.update((path, base))
                known[part.name] = (path, entry)
                yield ProposedEntry(path, entry, "; ".join(notes))
                notes = []

    def _place(
        self, device: AnnouncedDevice, entity: Entity, dest: Path, parts: Mapping[str, AnnouncedPart]
    ) -> tuple[str, Path]:
        """Return the name of an entity's entries, and the path of its main value."""
        known = [entry for _, entry in self._entries[entity.id].values()]
        if STATE in parts and (other := self._read_by(entity, parts[STATE])) is not None:
            known.append({**other, "part": STATE})
        for entry in known:
            if point := _path_in(entry, "dest"):
                base = point if entry.get("part") == STATE or len(point) == 1 else point.parent
                return element_of(str(base[-1])), base
        base = _free(dest, element_of(entity.name), self._taken)
        return str(base[-1]), base

    def _read_by(self, entity: Entity, part: AnnouncedPart) -> Mapping[str, Any] | None:
        """Return an entry with a ``topic`` and ``field`` of its own that already reads the same value."""
        settings = entity.settings
        keys = ("position_template",) if entity.component == "cover" else ("state_value_template", "value_template")
        template = next((str(settings[key]) for key in keys if settings.get(key)), "")
        selected = ["state"] if settings.get("schema") == "json" else re.findall(r"\w+", template.partition("|")[0])[1:]
        for reader in part.readers if entity.component != "device_automation" else ():
            for _, entry in self._by_topic.get(reader.filter, ()):
                if re.findall(r"\w+", str(entry.get("field", ""))) == selected:
                    return entry
        return None

    def _renewed(self, path: Path, old: Mapping[str, Any], new: dict[str, Any]) -> Iterator[ProposedEntry]:
        before = map_in(old, "announced").get("checksum")
        if before == new["announced"]["checksum"]:
            return
        if _checksum(old.get("entity")) != before:
            yield ProposedEntry(path, None, "the device announces other settings, but yours are kept")
        else:
            yield ProposedEntry(path, {**old, "entity": new["entity"], "announced": new["announced"]}, "renewed")
