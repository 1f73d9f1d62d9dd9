"""Keeps a counter's fold whole on its way to a replica that is catching up (R13).

A fold adds shares to their node's sum and deletes them, in one batch; see :mod:`kvnode.data.counters`. A replica that
had only a part of it would count those shares twice, or not at all. But sessions send the latest version of each path,
and know nothing of batches. So:

* While a share's tombstone exists, its counter's tombstones and sums are sent together: :class:`Folds`.
* A replica that may have missed tombstones which are forgotten by now asks about its shares and their sums before the
  session begins: :func:`shares_and_sums`. It gets the sum and the verdict in one reply.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import Final

from .path import Path

_TILDE: Final = -18
"""The place of the tilde in the key of a run's share."""
_RUN: Final = re.compile(rb"~[0-9a-f]{16}\0")


def is_share(key: bytes) -> bool:
    """Return whether a key ends in the name of a run, as ``NODE~SESSION``."""
    return _RUN.fullmatch(key[_TILDE:]) is not None


def shares_and_sums(keys: Iterable[bytes]) -> list[bytes]:
    """Return the shares among these keys in order, and before those of each node the key of its sum."""
    shares = [key for key in keys if key[_TILDE : _TILDE + 1] == b"~" and is_share(key)]  # spares most keys a call
    return sorted({*shares, *map(_sum_key, shares)})


def _sum_key(share: bytes) -> bytes:
    return share[:_TILDE] + b"\0"


class Folds:
    """The counters that have deleted shares."""

    def __init__(self) -> None:
        self.groups: Final[dict[bytes, set[bytes]]] = {}
        """The keys of a counter, its deleted shares and their sums, by each of them. Empty most of the time."""

    def note_delete(self, key: bytes) -> None:
        """Take note of a tombstone."""
        if not is_share(key):
            return
        counter = Path.from_key(key).parent.key
        group = self.groups.setdefault(counter, {counter})
        for member in (key, _sum_key(key)):
            group.add(member)
            self.groups[member] = group

    def forget(self, key: bytes) -> None:
        """Take note that an entry is gone."""
        if not is_share(key) or (group := self.groups.pop(key, None)) is None:
            return
        group.discard(key)
        if not any(map(is_share, group)):
            for member in group:
                self.groups.pop(member, None)

    def beside(self, keys: Iterable[bytes]) -> list[bytes]:
        """Return the keys that must be sent together with these, in order."""
        groups = {id(group): group for key in keys if (group := self.groups.get(key)) is not None}
        return sorted(set().union(*groups.values()))
