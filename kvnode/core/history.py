"""History: earlier versions of the paths that match a pattern below ``@.history``.

A version is recorded when it leaves the tree: when it is superseded or dropped or, for a tombstone, forgotten. Nothing
is therefore stored twice, and a path's history starts with the first change after its pattern was set. History is
local: it is excluded from dumps, fingerprints and messages, so two nodes have different histories if one was offline.
It is limited by count and optionally by age, and is stored together with the change that produced it.

An entry below ``@.history`` is a map ``{"pattern": "home.#", "versions": 20, "days": 30}``.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Final, NamedTuple

import msgspec

from .entry import Siblings, Version, decode_record, encode_record
from .hlc import stamp_of
from .policy import Rules
from .ticks import Dot, Incarnation, is_volatile

MOST_VERSIONS: Final = 10_000
"""Upper limit on the versions kept for one path, regardless of configuration."""
_DAY_MS: Final = 86_400_000
_MOST_DAYS: Final = 36_600
_SEPARATOR: Final = b"\xff"
"""Separates a path's key from a place in its history. No path element starts with this byte."""

_Record = tuple[bytes, Dot | None]
_encode = msgspec.msgpack.Encoder().encode
_decode = msgspec.msgpack.Decoder(_Record).decode


class Keep(NamedTuple):
    """A path's retention limits: a number of versions, and a maximum age `ms` (None for no age limit)."""

    versions: int
    ms: int | None = None

    @classmethod
    def parse(cls, row: Mapping[str, object]) -> Keep:
        """Parse an entry below ``@.history``. Raises ValueError."""
        versions, days = row.get("versions"), row.get("days")
        if versions is None and days is None:
            raise ValueError("specify how much to keep: versions, days, or both")
        if versions is not None and not (type(versions) is int and 0 < versions <= MOST_VERSIONS):
            raise ValueError(f"versions must be a number from 1 to {MOST_VERSIONS}, not {versions!r}")
        if isinstance(days, bool) or not (days is None or (isinstance(days, (int, float)) and 0 < days <= _MOST_DAYS)):
            raise ValueError(f"days must be a number above 0, at most {_MOST_DAYS}, not {days!r}")
        ms = None if days is None else int(days * _DAY_MS)
        return cls(MOST_VERSIONS if versions is None else versions, ms)


NOTHING: Final = Keep(0)


class Past(NamedTuple):
    """A history row for the store: a version, its path, and its place in that path's history.

    The store retains at most `versions` rows of the path, and none before the place `oldest`.
    """

    path_key: bytes
    place: bytes
    record: bytes
    versions: int
    oldest: bytes = b""

    @property
    def key(self) -> bytes:
        """The key of its row in the store."""
        return row_key(self.path_key, self.place)


class Recorder:
    """A recorder of versions that leave the tree. `keeps` holds the retention rules."""

    def __init__(self) -> None:
        self.keeps: Rules[Keep] = Rules(NOTHING)
        self._new: list[Past] = []

    def keep_of(self, path: tuple[str | int, ...]) -> Keep:
        """Return the retention limits for a path. In the system tree, only ``@.about`` can have a history."""
        if path[:1] != ("@",):
            return self.keeps.of(path)
        return self.keeps.of_system(path) if path[1:2] == ("about",) else NOTHING

    def replaced(self, old: Siblings, new: Siblings, now_ms: int) -> None:
        """Record that a path's siblings were replaced at this wall-clock time."""
        if not self.keeps or not old:
            return
        keep = self.keep_of(old[0].details.path)
        if not keep.versions:
            return
        stay = {version.dot for version in new}
        for version in old:
            if version.dot not in stay and not is_volatile(version.inc):
                by = next((other.dot for other in new if other.covers(version)), None)
                self._new.append(past_of(version, by, keep, now_ms))

    @property
    def waiting(self) -> int:
        """The number of rows that :meth:`take` would return."""
        return len(self._new)

    def take(self) -> tuple[Past, ...]:
        """Return the rows recorded since the last call."""
        if not self._new:
            return ()
        taken, self._new = tuple(self._new), []
        return taken


def past_of(version: Version, by: Dot | None, keep: Keep, now_ms: int) -> Past:
    """Build the history row for a version. `by` is the change that replaced it."""
    place = place_of(version.stamp, version.inc, version.tick)
    oldest = b"" if keep.ms is None else place_at(now_ms - keep.ms)
    return Past(version.key, place, _encode((encode_record((version,)), by)), keep.versions, oldest)


def read_past(record: bytes) -> tuple[Version, Dot | None]:
    """Decode a row into its version and the change that replaced it. Raises ValueError."""
    stored, by = _decode(record)
    (version,) = decode_record(stored)
    return version, by


def place_of(stamp: int, inc: Incarnation, tick: int) -> bytes:
    """Return a version's place in the history. Places sort by time."""
    return stamp.to_bytes(8, "big") + tick.to_bytes(8, "big") + inc.encode()


def place_at(wall_ms: int) -> bytes:
    """Return the first place for this time, given in milliseconds since 1970 UTC."""
    return stamp_of(wall_ms).to_bytes(8, "big")


def row_key(path_key: bytes, place: bytes = b"") -> bytes:
    """Return a row's key or, without a place, the prefix of all the path's rows."""
    return path_key + _SEPARATOR + place


def rows_end(path_key: bytes) -> bytes:
    """Return the end of the key range of a path's rows."""
    return path_key + _SEPARATOR + _SEPARATOR


def parts_of(key: bytes) -> tuple[bytes, bytes]:
    """Split a row key into path key and place. Raises ValueError if it is malformed."""
    at = 0
    while key[at : at + 1] != _SEPARATOR:
        if at >= len(key):
            raise ValueError(f"{key.hex()} is not a history key")
        at = at + 9 if key[at] == 1 else key.index(0, at) + 1
    return key[:at], key[at + 1 :]
