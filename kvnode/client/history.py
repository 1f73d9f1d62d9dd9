"""The earlier versions of a path that the node has kept, and the choice of one to restore."""

from __future__ import annotations

from collections.abc import Mapping
from datetime import datetime
from typing import Final

import msgspec

from kvnode.codec import admin_messages as ip
from kvnode.codec.client_messages import Row, Sib
from kvnode.core.path import Path
from kvnode.core.ticks import Dot, name_of

from .errors import refused
from .items import Change, Sibling, change_of, sibling_from

_row: Final = msgspec.msgpack.Decoder(Row)
_sib: Final = msgspec.msgpack.Decoder(Sib)


class Recorded(msgspec.Struct, frozen=True):
    """A current or earlier version of a path."""

    version: Sibling
    after: Mapping[str, int]
    """The last tick of each node incarnation that the writer had seen at this path. Empty for a first value, and once
    every member has those writes.
    """
    replaced_by: Dot | None = None
    """The change that took its place; None if it is current, or was dropped or forgotten."""

    @property
    def knowing(self) -> str:
        """`after` as text, such as ``A:12, B:3``."""
        names = [name_of(inc) for inc in self.after]
        shown = (
            (inc if names.count(name_of(inc)) > 1 else name_of(inc), tick) for inc, tick in sorted(self.after.items())
        )
        return ", ".join(f"{name}:{tick}" for name, tick in shown)

    def replaces(self, other: Recorded) -> bool:
        """Return True if this version's writer had seen the other version."""
        dot = other.version.dot
        return dot.tick <= self.after.get(dot.inc, 0) or (
            dot.inc == self.version.dot.inc and dot.tick < self.version.dot.tick
        )


class History(msgspec.Struct, frozen=True):
    """The versions of one path."""

    path: Path
    reading: Change | None
    """The current entry, which may be a delete; None if the path is unknown."""
    current: tuple[Recorded, ...]
    """The current versions, winner first."""
    past: tuple[Recorded, ...]
    """Earlier versions, newest first."""
    policy: str
    """The conflict policy that picks the winner."""
    keeps: tuple[int, int | None] | None
    """How many versions are kept, and their maximum age in milliseconds, if any. None without history."""
    more: bool
    """True if `limit` cut off older versions."""

    def former(self, to: Dot | None = None) -> Sibling:
        """The version `to`, or else the previous one. Raises Refused (``no_history``, ``ambiguous``)."""
        if self.reading is not None and self.reading.is_counter:
            raise refused("no_history", f"no history of {self.path}: it is a counter; add the opposite amount instead")
        if to is not None:
            return self._named(to)
        if len(self.current) > 1:
            raise refused("ambiguous", f"{self.path} has several versions now; choose one to go back to")
        if not self.current and self.past:
            return next(
                (recorded.version for recorded in self.past if not recorded.version.deleted), self.past[0].version
            )
        dots = {recorded.version.dot for recorded in self.current}
        replaced = [recorded for recorded in self.past if recorded.replaced_by in dots]
        if len(replaced) > 1:
            raise refused("ambiguous", f"{self.path} had several versions before; choose one to go back to")
        if replaced:
            return replaced[0].version
        why = "no earlier version is recorded" if self.keeps else "no pattern below @.history covers it"
        if self.path[:1] == ("@",) and self.path[1:2] != ("about",):
            why = "entries below @ have none"
        raise refused("no_history", f"no history of {self.path}: {why}")

    def _named(self, dot: Dot) -> Sibling:
        for recorded in (*self.past, *self.current):
            if recorded.version.dot == dot:
                return recorded.version
        raise refused("no_history", f"{dot} is not in the history of {self.path}")


def history_of(path: Path, told: ip.Recalled) -> History:
    """Decode the node's reply."""
    row = None if told.row is None else _row.decode(told.row)
    reading = None if row is None else change_of(row)
    siblings = reading.siblings if reading is not None and row is not None and row.siblings else ()
    current = tuple(Recorded(s, told.vectors.get(str(s.dot), {})) for s in siblings)
    past = tuple(Recorded(_sibling(path, row), row.vector, row.by) for row in told.past)
    return History(path, reading, current, past, told.policy, told.keeps, told.more)


def _sibling(path: Path, row: ip.PastRow) -> Sibling:
    return sibling_from(path, _sib.decode(row.sib), live=not row.deleted)


def since_ms(since: datetime | None) -> int | None:
    """Convert a time to its wire form. Raises Refused without a time zone."""
    if since is None:
        return None
    if since.tzinfo is None:
        raise refused("bad_value", "the time has no time zone")
    return int(since.timestamp() * 1000)
