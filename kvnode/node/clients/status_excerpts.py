"""Cuts the statuses of agents down for users who have no grant on them.

The quality of a value depends on its agent's status, so its readers need some of that. The rest names hosts, other
devices and people, as in "agent.inv.house.eva is down".
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Any, Final

import msgspec

from kvnode.codec.client import encode_part
from kvnode.codec.values import pack
from kvnode.core.entry import Siblings, Version
from kvnode.core.path import Path
from kvnode.data.sources import STATUS
from kvnode.node.driver import Driver
from kvnode.security.household import paths_in

from .device_index import unpacked
from .gate import Gate
from .rows import RowEncoder

_STATUS_KEY: Final = STATUS.key
_PUBLIC_FIELDS: Final = ("agent", "state", "since", "seen", "every", "errors", "answers", "explains")
_LISTS_OF_VALUES: Final = ("weeks", "scratch", "timers")
"""Each of their items is the path of a value, or has one under ``path``."""


class ExcerptEncoder(RowEncoder):
    """Encodes rows as `whole` does, but statuses only as far as the user of `gate` may read them."""

    def __init__(self, driver: Driver, whole: RowEncoder, gate: Gate) -> None:
        super().__init__(driver.replica, driver.wall_ms, is_stale=driver.is_stale)
        self._whole: Final = whole
        self._gate: Final = gate

    def got(self, id: int, key: bytes, siblings: Siblings) -> bytes:
        """See :meth:`RowEncoder.got`."""
        if key.startswith(_STATUS_KEY):
            siblings = self._visible(key, siblings)
        return self._whole.got(id, key, siblings)

    def part(self, key: bytes, siblings: Siblings) -> tuple[Any, int]:
        """See :meth:`RowEncoder.part`."""
        if key.startswith(_STATUS_KEY):
            siblings = self._visible(key, siblings)
        return self._whole.part(key, siblings)

    def live_parts(self, entries: Iterable[tuple[bytes, Siblings]]) -> Iterator[tuple[Any, int]]:
        """Yield the :meth:`part` of each entry that has a value. No shortcut may let a whole status through."""
        return (self.part(key, siblings) for key, siblings in entries if self.reads(siblings))

    def _visible(self, key: bytes, siblings: Siblings) -> Siblings:
        if self._gate.rights.reads_whole(Path.from_key(key)):
            return siblings
        return tuple(map(self._with_excerpt, siblings))

    def _with_excerpt(self, version: Version) -> Version:
        if version.is_tombstone:
            return version
        excerpt = self._excerpt(unpacked(version.details.value))
        body = msgspec.structs.replace(version.details, value=msgspec.Raw(pack(excerpt)))
        return msgspec.structs.replace(version, body=encode_part(body))

    def _excerpt(self, status: Any) -> dict[str, Any]:
        if not isinstance(status, dict):
            return {}
        excerpt = {field: status[field] for field in _PUBLIC_FIELDS if field in status}
        if isinstance(status.get("down"), list):
            excerpt["down"] = list(filter(self._may_concern_user, status["down"]))
        for field in _LISTS_OF_VALUES:
            if isinstance(status.get(field), list):
                excerpt[field] = list(filter(self._is_readable, status[field]))
        return excerpt

    def _may_concern_user(self, row: Any) -> bool:
        """Return False for a fault of hidden points. One whose points are yet to be declared has to be shown."""
        if not isinstance(row, dict) or not isinstance(row.get("path"), Path):
            return False
        points = self._gate.devices.household.configured_below(row["path"])
        return not points or any(map(self._gate.rights.reads, points))

    def _is_readable(self, item: Any) -> bool:
        text = item.get("path") if isinstance(item, dict) else item
        return any(map(self._gate.rights.reads, paths_in([text])))
