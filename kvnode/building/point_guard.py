"""Refuses a plain write that would not do what it seems to, unless its client has marked it as raw.

A value at the path of a device switches nothing, and hides the true reading. A helper takes only what its kind and
limits allow. All clients pass here, so none of them has to look a path up before it writes.

Most paths are neither. A few lookups by key find that out, and only the others are judged by the index of the devices.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Any, Final

import msgspec

from kvnode.codec.client_messages import Op
from kvnode.codec.values import pack, unpack
from kvnode.core.change import Change
from kvnode.core.effects import Notify, Refused
from kvnode.core.path import Path, key_range_end
from kvnode.core.tree import Tree
from kvnode.data.subtrees import ABOUT, SOURCES
from kvnode.model.configured import AGENTS, Configured, configured_outputs
from kvnode.model.device_model.doors import names_an_end
from kvnode.model.holds import is_automatic
from kvnode.model.hosts import agent_of
from kvnode.model.literals import Misfit, as_written
from kvnode.model.points import Points
from kvnode.model.sources import SIMULATED, STATUS, Source, agent_path
from kvnode.node.errors import RefusedError

from .access.device_index import DeviceIndex, unpacked, value_at

MOST_PLAIN: Final = 10_000
"""The number of paths that are remembered as plain."""
_SOURCES: Final = SOURCES.key
_ABOUT: Final = ABOUT.key
_AGENTS: Final = AGENTS.key
_AFTER_AGENTS: Final = key_range_end(_AGENTS)
"""All followed keys sort before this, and most others after it."""
_NO_DEVICES: Final = frozenset({"@", "agent", "mqtt"})
_TO_COMMAND: Final = "to switch it, use kv set, Python's command() or POST commands/PATH"
_TO_MEAN_IT: Final = "to replace the value anyway, use kv set --raw, raw=True or ?raw=true"


class PointGuard:
    """Judges the writes to one tree."""

    def __init__(self, tree: Tree, devices: DeviceIndex) -> None:
        self._tree: Final = tree
        self._devices: Final = devices
        self._described: Final[set[tuple[str | int, ...]]] = set()
        """The paths at or below which anything has been described. It never shrinks."""
        self._own_tops: Final[set[str | int]] = set()
        """The top levels with a description of their own. Any other, such as ``home``, is no device."""
        self._configured: dict[tuple[str | int, ...], Configured] | None = None
        """None if an agent's entry has changed since the last look."""
        if not tree.count_keys(_AGENTS, _AFTER_AGENTS):
            self._configured = {}
        self._relay_doors: Final[dict[Path, bool]] = {}
        """For the command paths that have been written, whether that is the position of a door with a relay."""
        self._plain: Final[set[Path]] = set()
        """Paths beside described ones that have turned out to belong to nothing."""
        self._command_paths: tuple[int, frozenset[Path | None]] = (-1, frozenset())
        """The paths that take commands, with the revision of the index that they are from."""
        for top in (SOURCES, ABOUT):
            for key, _ in tree.scan(top):
                self._note(key)

    def on_changes(self, changes: Sequence[Notify]) -> None:
        """Follow the descriptions of points, and the entries of agents."""
        for change in changes:
            if change.key >= _AFTER_AGENTS:
                continue
            if change.key.startswith(_AGENTS):
                self._configured = None
            elif change.key.startswith((_SOURCES, _ABOUT)):
                self._note(change.key)

    def _note(self, description_key: bytes) -> None:
        self._relay_doors.clear()
        self._plain.clear()
        path = Path.from_key(description_key)[2:]
        if len(path) == 1:
            self._own_tops.add(path[0])
        while path and path not in self._described:
            self._described.add(path)
            path = path[:-1]

    def admit(self, changes: list[Change], ops: Sequence[Op], as_read: Callable[[Change], Change]) -> None:
        """Raise RefusedError for a batch, or put its values for helpers into the form that their kinds require."""
        if not self._described and self._configured == {}:
            return
        for place, change in enumerate(changes):
            path = change.path
            if not ops[place].checked or change.value is None or not path or path[0] in _NO_DEVICES:
                continue
            if path[-1] == "set" and self._is_command(change):
                continue
            if self._may_be_described(path) and path not in self._plain:
                changes[place] = self._judged(change, changes, as_read)
            if self._configured != {}:
                self._check_undeclared(change)

    def _may_be_described(self, path: Path) -> bool:
        if path in self._described:
            return True
        return path[0] in self._own_tops if len(path) == 2 else path[:-1] in self._described

    def _is_command(self, change: Change) -> bool:
        """Return True for the usual command path of a point, which needs no index. Raises RefusedError."""
        path = change.path
        if path not in self._relay_doors:
            if path[:-1] not in self._described:
                return False
            source = Source.from_value(value_at(self._tree, SOURCES / path[:-1]))
            if source is None or source.set != path:
                return False
            self._relay_doors[path] = source.relay is not None
        if self._relay_doors[path] and not _is_an_end(unpacked(change.value)):
            door = path.parent.parent
            raise refused("bad_value", path, f"nothing was switched: {door} is a door; command open or closed")
        return True

    def _judged(self, change: Change, batch: Sequence[Change], as_read: Callable[[Change], Change]) -> Change:
        """Return the change to store. Raises RefusedError."""
        read = as_read(change)
        points = self._devices.household.points
        if read.path in points.sources:
            self._check_reading(read, points)
            return change
        if _is_plain(read.path, points):
            if len(self._plain) >= MOST_PLAIN:
                self._plain.clear()
            self._plain.add(change.path)
            return change
        self._check_device(read, points, batch)
        fitted = _fitted(read, points, batch) if points.is_point(read.path) else None
        if fitted is None or read is not change:
            return change
        return msgspec.structs.replace(change, value=fitted)

    def _check_reading(self, change: Change, points: Points) -> None:
        path = change.path
        source = points.sources[path]
        if agent_of(change.author) == source.agent or self._takes_commands(path, points) or self._settles(change):
            return
        if source.set is None:
            status = value_at(self._tree, STATUS / agent_path(source.agent))
            if isinstance(status, dict) and status.get(SIMULATED):
                return
            why = f"{path} is a reading of {source.agent}, which takes no commands; {_TO_MEAN_IT}"
        else:
            why = f"nothing was switched: {path} shows the reading of a device; {_TO_COMMAND}; {_TO_MEAN_IT}"
        raise refused("read_only", path, why)

    def _check_device(self, change: Change, points: Points, batch: Sequence[Change]) -> None:
        """Refuse a value at the path of a whole device or group, or of a part that lies elsewhere or is missing."""
        path = change.path
        main = points.sources.get(points.main_of(path))
        mistake = points.misdirected(path) if main is None else None
        if points.group(path) is not None:
            # A group's own helper is written along with the commands to its members.
            is_stray = not points.is_point(path) or (len(batch) == 1 and not is_automatic(change.author))
        elif main is not None and main.set is None:
            is_stray = isinstance(unpacked(change.value), (int, float))  # a room with a sensor may have a note
        else:
            is_stray = main is not None or (mistake is not None and not _declares(batch, path))
        if is_stray and not self._takes_commands(path, points) and not self._settles(change):
            why = mistake or f"{path} stands for a device; {_TO_COMMAND}"
            raise refused("read_only", path, f"nothing was switched: {why}; {_TO_MEAN_IT}")

    def _takes_commands(self, path: Path, points: Points) -> bool:
        if self._command_paths[0] != points.revision:
            self._command_paths = points.revision, frozenset(source.set for source in points.sources.values())
        return path in self._command_paths[1]

    def _settles(self, change: Change) -> bool:
        """Return True if a write chooses one of the values of a conflict."""
        values = [bytes(version.details.value) for version in self._tree.get(change.key) if not version.is_tombstone]
        is_conflict = len(self._tree.get(change.key)) > 1
        return is_conflict and change.expect is not None and unpacked(change.value) in map(unpacked, values)

    def _check_undeclared(self, change: Change) -> None:
        """Refuse the first value at the path of a device that is configured, but not declared by its agent yet."""
        if self._configured is None:
            if self._has_value(change):
                return  # spares most writes the look at all entries
            self._configured = {output.path: output for output in configured_outputs(self._entries())}
        path = change.path
        output = self._configured.get(path)
        if output is None:
            output = self._configured.get(path[:-1])
            if output is None or not output.is_adopted:
                return
        if agent_of(change.author) == output.agent or self._has_value(change):
            return
        declarations = self._tree.scan(SOURCES / output.path)
        if any(Source.from_value(unpacked(siblings[0].details.value)) for _, siblings in declarations):
            return
        reason = f"the agent {output.agent} has not started {output.entry} yet"
        raise refused("undeclared", path, f"nothing was switched: {path} is a device, but {reason}; see kv doctor")

    def _has_value(self, change: Change) -> bool:
        return not all(version.is_tombstone for version in self._tree.get(change.key))

    def _entries(self) -> dict[Path, dict[str, Any]]:
        paths = [Path.from_key(key) for key, _ in self._tree.scan(AGENTS)]
        return {path: entry for path in paths if isinstance(entry := value_at(self._tree, path), dict)}


def _declares(batch: Sequence[Change], path: Path) -> bool:
    """Return True if a batch makes a point of `path`, as one that adds a part to a device with its first value."""
    declarations = (SOURCES / path, ABOUT / path)
    return any(change.path in declarations and change.value is not None for change in batch)


def _is_plain(path: Path, points: Points) -> bool:
    if points.is_point(path) or points.main_of(path) != path:
        return False
    return points.group(path) is None and points.misdirected(path) is None


def _fitted(change: Change, points: Points, batch: Sequence[Change]) -> bytes | None:
    """Return a helper's value in its stored form, or None if it has that. Raises RefusedError."""
    path = change.path
    if path in points.computed:
        return None
    assert change.value is not None
    given = unpack(change.value)
    try:
        value = as_written(points.point(path), given)
    except Misfit as error:
        if any(other.key == _ABOUT + path.key for other in batch):  # the batch brings other limits
            return None
        raise refused("bad_value", path, f"{path}: {error}") from None
    return None if value is given else pack(value)


def _is_an_end(value: Any) -> bool:
    return value is None or names_an_end(value) or (isinstance(value, float) and value in (0, 100))


def refused(code: str, path: Path, why: str) -> RefusedError:
    """Return the error that refuses a batch because of its write to `path`."""
    return RefusedError(Refused(code, path, why))
