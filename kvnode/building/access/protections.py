"""Lets "adults only", "ask first" and "is an entrance" outlive the removal of a device. Pure.

These marks are annotations of a path, and are deleted with the device. So each marked device also has a record below
``@.house.protections``, under a key that identifies the hardware rather than its path:

=========================== ==========================================================================
while the device is there   the record follows the annotations, so a mark that is lifted is forgotten
once it is removed          the record stays as it was, and says so
when it returns or moves    its annotations get the marks of the record, unless they say otherwise
=========================== ==========================================================================
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any, Final

import msgspec

from kvnode.core.path import Path, PathError
from kvnode.data.schemas import agent_schema
from kvnode.data.subtrees import ABOUT
from kvnode.model.about import MARKS
from kvnode.model.kinds import device_types

AGENTS: Final = Path(("agent",))
PROTECTIONS: Final = Path(("@", "house", "protections"))
_ENTRANCE: Final = "entrance"
_DEVICE_DEPTH: Final = 2
"""A shorter ``dest``, such as ``home``, is the prefix of many devices."""

Entries = Mapping[Path, Any]


class _Record(msgspec.Struct, omit_defaults=True):
    path: str
    marks: dict[str, list[str]] = {}
    """The marks at and below the device, by path."""
    inherited: list[str] = []
    """The marks above the device, such as those of its room."""
    removed: bool = False


def steps(entries: Entries, abouts: Entries, records: Entries) -> Iterator[dict[Path, Any]]:
    """Yield the writes that are due for each device; None deletes. The `entries` are those below ``agent``."""
    marks = {Path(path[len(ABOUT) :]): own for path, about in abouts.items() if (own := marks_in(about))}
    if not marks and not records:
        return
    marked = _Marks(marks)
    present = _placements(entries)
    for key, path in present.items():
        old = _record_in(records.get(key))
        has_arrived = old is not None and (old.removed or old.path != str(path))
        if old is not None and has_arrived and (restored := _restored(old, path, abouts, marked)):
            yield restored  # these writes bring another round, which renews the record
        elif (new := marked.record(path)) != old:
            yield {key: msgspec.to_builtins(new)}
    for key in sorted(records.keys() - present.keys(), key=str):
        old = _record_in(records[key])
        if old is not None and not old.removed:
            yield {key: msgspec.to_builtins(msgspec.structs.replace(old, removed=True))}


class _Marks:
    """The marks of all annotations, by path."""

    def __init__(self, marks: Mapping[Path, list[str]]) -> None:
        self._marks: Final = marks
        self._below: Final[dict[tuple[str | int, ...], dict[str, list[str]]]] = {}
        for path, own in marks.items():
            for size in range(1, len(path) + 1):
                self._below.setdefault(path[:size], {})[str(path)] = own

    def inherited(self, path: Path) -> list[str]:
        """Return the marks that reach a path from above. An entrance reaches only its own parts."""
        above = {mark for size in range(1, len(path)) for mark in self._marks.get(Path(path[:size]), ())}
        if _ENTRANCE not in self._marks.get(path.parent, ()):
            above.discard(_ENTRANCE)
        return sorted(above)

    def record(self, path: Path) -> _Record | None:
        """Return the record for the device at a path, or None if it has no marks."""
        record = _Record(str(path), self._below.get(path, {}), self.inherited(path))
        return record if record.marks or record.inherited else None


def _restored(record: _Record, path: Path, abouts: Entries, marked: _Marks) -> dict[Path, Any]:
    """Return the annotations that give a device at `path` the marks that it lacks."""
    depth = len(Path.parse(record.path))
    wanted = {path / Path.parse(text)[depth:]: own for text, own in record.marks.items()}
    if record.removed:  # a device that is only moved out of a marked room is meant to leave it
        wanted[path] = [*wanted.get(path, ()), *record.inherited]
    restored = {}
    for place, own in wanted.items():
        about = abouts.get(ABOUT / place)
        if not isinstance(about, dict):
            about = {}
        settled = {*about, *marks_in(about), *marked.inherited(place)}
        if lacking := [mark for mark in own if mark not in settled]:
            restored[ABOUT / place] = about | dict.fromkeys(lacking, True)
    return restored


def _placements(entries: Entries) -> dict[Path, Path]:
    """Return the path of each device that the agents' entries ask for, by the key of its record."""
    settings = {path: entry for path, entry in entries.items() if isinstance(entry, dict) and len(path) > 2}
    disabled = {path for path, entry in settings.items() if entry.get("enabled") is False}
    adopted: dict[Path, Path] = {}
    requested: dict[Path, Path | None] = {}
    by_address: dict[Path, list[Path]] = {}
    for path, entry in settings.items():
        kind = str(path[1])
        is_enabled = not any(path[:size] in disabled for size in range(3, len(path) + 1))
        dest = _device_path(entry.get("dest")) if is_enabled else None
        if "adopt_device" in entry:
            if key := _key(kind, "id", entry["adopt_device"]):
                requested[key] = dest
        elif "announced" in entry:
            device = entry.get("device")
            if is_enabled and isinstance(device, dict):
                key = _key(kind, "id", device.get("id"))
                if key and (dest := _device_path(device.get("path"))):
                    adopted[key] = dest
        elif dest is not None and "adopt" not in entry:
            by_address.setdefault(_address_key(kind, entry), []).append(dest)
    present = {key: path for key, path in (adopted | requested).items() if path is not None}
    return present | dict(_configured(by_address))


def _configured(by_address: Mapping[Path, list[Path]]) -> Iterator[tuple[Path, Path]]:
    """Identify each device by its address. If it has none, or shares it, only its path identifies it."""
    for address, sharers in by_address.items():
        for path in sharers:
            key = address if address and len(sharers) == 1 else _key("path", path)
            if key:
                yield key, path


def _address_key(kind: str, entry: Mapping[str, Any]) -> Path:
    attributes = agent_schema(kind).get("x-identity", ())
    if not attributes or attributes[0] not in entry:
        return Path(())
    return _key(kind, "address", *(entry[name] for name in attributes if name in entry))


def _key(*elements: object) -> Path:
    """Return the path of a record, or the empty path if these elements do not fit into one."""
    try:
        return PROTECTIONS / tuple(map(str, elements))
    except PathError:
        return Path(())


def _device_path(value: Any) -> Path | None:
    try:
        path = Path.parse(value) if isinstance(value, str) else value
    except PathError:
        return None
    return path if isinstance(path, Path) and len(path) >= _DEVICE_DEPTH else None


def marks_in(about: Any) -> list[str]:
    """Return the marks of an annotation. A type such as ``lock`` counts as the mark of an entrance."""
    if not isinstance(about, dict):
        return []
    if "type" in about and (stated := device_types().get(str(about["type"]))):
        about = {_ENTRANCE: stated.is_entrance, **about}
    return [mark for mark in MARKS if about.get(mark) is True]


def _record_in(value: Any) -> _Record | None:
    try:
        record = msgspec.convert(value, _Record)
        for text in (record.path, *record.marks):
            Path.parse(text)
    except (msgspec.ValidationError, PathError):
        return None
    return record
