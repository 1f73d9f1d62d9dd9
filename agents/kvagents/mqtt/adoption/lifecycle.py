"""Plans what happens to adopted devices: they are removed, replaced, moved or withdrawn. Pure.

A person decides in a request, ``{adopt_device: ID, dest: PATH}``. The entries with ``announced`` are the agent's own,
and it remembers there:

=========== ====================================================================================
topic       the retained announcement, whose absence means that the entity is withdrawn
withdrawn   the entity is no longer announced
requested   a request names the device, and the entry goes when that request goes
provisional the path is the device's address, and changes with its first name unless it is in use
replaces    the ids of the devices that had this path before, which no filter adopts again
since       the time at which the unit changed; older messages are in the old unit
=========== ====================================================================================
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any, Final

from kvagents.framework import Config
from kvagents.framework.toolbox.adoption import element_of, free_path
from kvagents.framework.toolbox.topics import EXACT
from kvagents.mqtt.config import AdoptionRequest, requests_in
from kvagents.mqtt.discovery import Entity, checksum, kept_settings, map_in, parts_in, path_in
from kvagents.mqtt.platforms import NotUnderstood
from kvagents.mqtt.tree.paths import topic_of
from kvnode.client import ABSENT
from kvnode.core.path import Path

from .devices import AnnouncedDevice, devices_in
from .entries import Adoption, main_path
from .gateways import DISCOVERY, is_address

Writes = dict[Path, Any]


@dataclass(slots=True)
class AdoptedDevice:
    """A device at `path`, with the agent's entries for it."""

    id: str
    name: str
    path: Path
    entries: dict[Path, Mapping[str, Any]] = field(default_factory=dict)

    def is_marked(self, mark: str) -> bool:
        """Return True if any of its entries has this mark."""
        return any(entry["announced"].get(mark) for entry in self.entries.values())

    def gets_first_name(self, announced: AnnouncedDevice) -> bool:
        """Return True if it was adopted under its address, and is now announced with a name."""
        return self.is_marked("provisional") and not is_address(announced.name)

    @property
    def replaces(self) -> set[str]:
        """The ids of the devices that had its path before."""
        return {old for entry in self.entries.values() for old in entry["announced"].get("replaces", ())}

    def values_deleted(self) -> Writes:
        """Return the deletions of its values and commands."""
        paths = (path_in(entry, key) for entry in self.entries.values() for key in ("dest", "src"))
        return {path: ABSENT for path in paths if path is not None and path.is_below(self.path)}


def adopted_devices(known: Mapping[Path, Any]) -> dict[str, AdoptedDevice]:
    """Group the agent's own entries by the id of their device."""
    found: dict[str, AdoptedDevice] = {}
    for path, entry in known.items():
        if isinstance(entry, dict) and map_in(entry, "announced"):
            about = map_in(entry, "device")
            if (dest := path_in(about, "path")) is not None:
                device = AdoptedDevice(str(about.get("id")), str(about.get("name") or dest[-1]), dest)
                found.setdefault(device.id, device).entries[path] = entry
    return found


def _marked(entry: Mapping[str, Any], **marks: Any) -> dict[str, Any]:
    """Set marks in ``announced``, and remove those that are false."""
    kept = {key: value for key, value in entry["announced"].items() if key not in marks}
    return {**entry, "announced": kept | {key: value for key, value in marks.items() if value}}


class Lifecycle:
    """Compares the `known` entries with the requests among them, and with the announced `devices`.

    `is_gone` judges the ``announced`` of an entry whose entity is not among them. The paths `in_use` do not change
    with a name.
    """

    def __init__(
        self,
        root: Path,
        known: Mapping[Path, Any],
        requests: Sequence[AdoptionRequest],
        devices: Sequence[AnnouncedDevice],
        is_gone: Callable[[Mapping[str, Any]], bool],
        in_use: Collection[Path] = (),
    ) -> None:
        self._in_use: Final = in_use
        self._known: Final = known
        self._is_gone: Final = is_gone
        self._adoption: Final = Adoption(root, known)
        self._adopted: Final = adopted_devices(known)
        self._announced: Final = {device.id: device for device in devices}
        self._entities: Final = {entity.id: entity for device in devices for entity in device.entities}
        self._requests: Final = {request.device: request for request in requests if request.device}
        maps = (entry for entry in known.values() if isinstance(entry, dict))
        self._is_wanted: Final = {str(e["adopt_device"]): e.get("enabled", True) for e in maps if "adopt_device" in e}
        """By device. This also has the requests with a mistake, which must not remove anything."""

    def changes(self) -> Iterator[tuple[str, Writes]]:
        """Yield the name of each device that changes, and the writes."""
        heirs = {request.dest: id for id, request in self._requests.items() if not self._is_at(id, request.dest)}
        unasked = [old for old in self._adopted.values() if old.id not in self._requests]
        replaced = {old.id: heirs[old.path] for old in unasked if old.path in heirs}
        for old in self._adopted.values():
            if (heir := self._announced.get(replaced.get(old.id, ""))) is not None:
                writes = self._replace(old, heir)
            elif old.id in replaced.values():
                continue  # its own entries go when it takes over
            elif old.id in replaced:
                writes = self._follow(old)
            elif not self._is_wanted.get(old.id, not old.is_marked("requested")):
                writes = dict.fromkeys(old.entries, ABSENT) | old.values_deleted()
            else:
                writes = self._move(old) or self._follow(old)
            if writes:
                yield old.name, writes

    def _is_at(self, id: str, path: Path) -> bool:
        return id in self._adopted and self._adopted[id].path == path

    def _follow(self, old: AdoptedDevice) -> Writes:
        """Bring the marks up to date, and delete the entries of parts that an entity has lost."""
        writes: Writes = {}
        for path, entry in old.entries.items():
            announced = entry["announced"]
            entity = self._entities.get(str(announced.get("id")))
            is_withdrawn = entity is None and (announced.get("withdrawn") or self._is_gone(announced))
            new = _marked(entry, withdrawn=is_withdrawn)
            if old.id in self._requests and "topic" in announced:
                new = _marked(new, requested=True)
            if entity is not None and _lacks_part(entity, entry):
                writes[path] = ABSENT
            elif new != entry:
                writes[path] = new
        return writes

    def _move(self, old: AdoptedDevice) -> Writes:
        """Move a device to the path of its request, or from its address to its name."""
        request = self._requests.get(old.id)
        device = self._announced.get(old.id)
        writes: Writes = {}
        home = None
        if request is not None and request.dest != old.path:
            dest = request.dest
        elif device is not None and old.gets_first_name(device):
            dest = old.path
            if request is None and old.path not in self._in_use:
                dest = self._adoption.free_dest(old.path.parent, element_of(device.name))
                home = self._adoption.free_home(str(dest[-1]))
        else:
            return {}
        for path, entry in old.entries.items():
            moved = _marked(entry, provisional=False) | {"device": {**entry["device"], "path": str(dest)}}
            for key in ("dest", "src"):
                if (point := path_in(entry, key)) is not None and point.is_below(old.path):
                    moved[key] = str(dest / point[len(old.path) :])
            writes[path] = ABSENT
            writes[path if home is None else free_path(home, str(path[-1]), self._known)] = moved
        return writes if dest == old.path else old.values_deleted() | writes

    def _replace(self, old: AdoptedDevice, heir: AnnouncedDevice) -> Writes:
        """Hand the entries to the heir's entities, with their paths and edits. Adoption then renews them."""
        twin = self._adopted.get(heir.id)
        writes: Writes = {} if twin is None else dict.fromkeys(twin.entries, ABSENT) | twin.values_deleted()
        successors = _successors(old, heir)
        for path, entry in old.entries.items():
            entity = successors.get(entry["announced"].get("id"))
            if entity is None:
                writes[path] = ABSENT
                continue
            announced = {"id": entity.id, "checksum": checksum(entry.get("entity")), "requested": True}
            announced["replaces"] = sorted(old.replaces | {old.id})
            writes[path] = {**entry, "device": {**entry["device"], "id": heir.id}, "announced": announced}
        return writes


def settled(root: Path, entries: Mapping[Path, Any], tree: Mapping[Path, Any]) -> dict[Path, Any]:
    """Return an agent's entries as they will be once it has followed their requests. `tree` has the announcements."""
    messages = {topic: str(payload) for path, payload in tree.items() if path[0] == EXACT and (topic := topic_of(path))}
    devices, _ = devices_in(messages, DISCOVERY)
    staying = [device.path for device in adopted_devices(entries).values()]
    lifecycle = Lifecycle(root, entries, requests_in(Config(root, entries)), devices, lambda _: False, staying)
    after = dict(entries)
    for _, writes in lifecycle.changes():
        after |= writes
    return {path: entry for path, entry in after.items() if entry is not ABSENT}


def _lacks_part(entity: Entity, entry: Mapping[str, Any]) -> bool:
    if entry["announced"].get("checksum") != checksum(kept_settings(entity)):
        with suppress(NotUnderstood):
            return entry.get("part") not in parts_in(entity)
    return False


def _successors(old: AdoptedDevice, heir: AnnouncedDevice) -> dict[str, Entity]:
    """Pair the ids of old entities with new ones of their platform: by name, or else as the only one of a class."""
    named = {(entity.component, element_of(entity.name)): entity for entity in heir.entities}
    found: dict[str, Entity] = {}
    unpaired: dict[tuple[str, ...], list[str]] = {}
    for id, entry in {entry["announced"].get("id"): entry for entry in old.entries.values()}.items():
        sort, name = _sort_of(map_in(entry, "entity")), str((main_path(entry) or old.path)[-1])
        if entity := named.pop((sort[0], name), None):
            found[id] = entity
        elif "entity_category" not in map_in(entry, "entity"):  # settings have too little in common
            unpaired.setdefault(sort, []).append(id)
    for sort, ids in unpaired.items():
        alike = [entity for entity in named.values() if _sort_of(kept_settings(entity)) == sort]
        if len(alike) == len(ids) == 1:
            found[ids[0]] = alike[0]
    return found


def _sort_of(settings: Mapping[str, Any]) -> tuple[str, ...]:
    return tuple(str(settings.get(key)) for key in ("platform", "device_class", "entity_category", "subtype"))
