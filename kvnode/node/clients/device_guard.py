"""Keeps two decisions about devices for admins: their settings, and which of them are ways into the house.

A right to write a value also covers its entries in ``@.about`` and ``@.sources``, so that people can name their
devices. These checks keep that right from reaching further.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from contextlib import suppress
from typing import Any, Final

from kvnode.codec.values import ValueCodecError, unpack
from kvnode.core.path import Path
from kvnode.core.tree import Tree
from kvnode.data._devices import PartRole, find_devices
from kvnode.data._devices.roles import role_of
from kvnode.data.about import ABOUT, About
from kvnode.data.points import Points
from kvnode.data.sources import SOURCES
from kvnode.security.rights import WRITE, Rights

from .validation import checked_path

_DESCRIPTIONS: Final = (ABOUT, SOURCES)


def forbidden(tree: Tree, rights: Rights, writes: Mapping[tuple[str | int, ...], bytes | None]) -> str | None:
    """Name the first of these writes that takes an admin, although the user's rights cover its path."""
    if rights.is_agent:
        return None
    described = {
        checked_path(path): _unpacked(value)
        for path, value in writes.items()
        if path[:2] in _DESCRIPTIONS and not any(rule.covers(path, WRITE) for rule in rights.rules)
    }
    for path in writes:
        if _only_as_family(rights, path) and path[-1] == "set" and _is_setting(tree, checked_path(path[:-1])):
            return f"change the setting {checked_path(path[:-1])}; an admin can"
    return _lost_protection(tree, rights, described) if described else None


def _only_as_family(rights: Rights, path: tuple[str | int, ...]) -> bool:
    if not rights.of_family:
        return False
    covering = [rule for rule in rights.rules if rule.covers(path, WRITE)]
    return bool(covering) and all(rule in rights.of_family for rule in covering)


def _is_setting(tree: Tree, path: Path) -> bool:
    points = _index({top / path: _value_at(tree, top / path) for top in _DESCRIPTIONS})
    source = points.sources.get(path)
    if source is not None and source.device is not None:
        points.take(ABOUT / source.device.path, _value_at(tree, ABOUT / source.device.path))
    return path in _settings(points)


def _lost_protection(tree: Tree, rights: Rights, described: Mapping[Path, Any]) -> str | None:
    """Compare the devices around these entries before and after the writes."""
    scopes = {Path(path[2:4]) for path in described}
    entries = dict(entry for scope in scopes for entry in _descriptions(tree, scope))
    before, after = _index(entries), _index({**entries, **described})
    cleared = [
        path
        for path, about in after.abouts.items()
        if about.entrance is False and before.abouts.get(path, About()).entrance is not False
    ]
    lost = (path for path in _entrances(before) - _entrances(after) if path in before.sources or after.is_point(path))
    if path := min((*cleared, *lost), key=str, default=None):
        return f"declare that {path} is not a way into the house; an admin can"
    promoted = (path for path in _settings(before) - _settings(after) if _only_as_family(rights, path))
    if path := min(promoted, key=str, default=None):
        return f"declare that {path} is not a setting; an admin can"
    return None


def _entrances(points: Points) -> set[Path]:
    """Return the controls of all ways into the house."""
    devices = (device for device in find_devices(points).values() if device.is_entrance)
    return {part.path for device in devices for part in device.parts if part.role is PartRole.CONTROL}


def _settings(points: Points) -> set[Path]:
    settable = (path for path, source in points.sources.items() if source.set is not None)
    return {path for path in settable if not role_of(points.point(path), points.abouts).is_everyday}


def _descriptions(tree: Tree, scope: Path) -> Iterator[tuple[Path, Any]]:
    """Yield the entries that describe the points at and below a path, and the annotation above it."""
    yield ABOUT / scope.parent, _value_at(tree, ABOUT / scope.parent)
    for top in _DESCRIPTIONS:
        for key, _ in tree.scan(top / scope):
            path = Path.from_key(key)
            yield path, _value_at(tree, path)


def _value_at(tree: Tree, path: Path) -> Any:
    versions = [version for version in tree.at(path) if not version.is_tombstone]
    return _unpacked(max(versions, key=lambda version: version.stamp).details.value) if versions else None


def _unpacked(value: bytes | None) -> Any:
    with suppress(ValueCodecError):
        return None if value is None else unpack(value)
    return None


def _index(entries: Mapping[Path, Any]) -> Points:
    points = Points()
    for path, value in entries.items():
        points.take(path, value)
    return points
