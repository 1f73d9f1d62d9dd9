"""Cuts the statuses of agents down for users who have no grant on them.

The quality of a value depends on its agent's status, so its readers need some of that. The rest names hosts, other
devices and people, as in "agent.inv.house.eva is down".
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from typing import Any, Final, Self

import msgspec

from kvnode.codec.client import encode_part
from kvnode.codec.values import pack
from kvnode.core.entry import Siblings, Version
from kvnode.core.path import Path
from kvnode.model.effects import OPENINGS
from kvnode.model.household import paths_in
from kvnode.model.sources import STATUS
from kvnode.node.clients.rows import Instant, RowEncoder
from kvnode.node.driver import Driver
from kvnode.security.rights import Rights

from .device_index import DeviceIndex, unpacked

_STATUS_KEY: Final = STATUS.key
_PUBLIC_FIELDS: Final = (
    "agent",
    "state",
    "disabled",
    "since",
    "seen",
    "every",
    "errors",
    "answers",
    "explains",
    "zone",
)
_LISTS_OF_VALUES: Final = ("weeks", "scratch", "timers")
"""Each of their items is the path of a value, or has one under ``path``."""


class ExcerptEncoder(RowEncoder):
    """Encodes rows as `whole` does, but statuses only as far as a user's current `rights` allow."""

    def __init__(self, driver: Driver, whole: RowEncoder, rights: Callable[[], Rights], devices: DeviceIndex) -> None:
        super().__init__(driver.replica, driver.wall_ms, is_stale=driver.is_stale)
        self._whole = whole
        self._rights: Final = rights
        self._devices: Final = devices

    def at(self, instant: Instant) -> Self:
        """See :meth:`RowEncoder.at`."""
        frozen = super().at(instant)
        frozen._whole = self._whole.at(instant)
        return frozen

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

    def parts(self, entries: Iterable[tuple[bytes, Siblings]], *, live_only: bool = False) -> Iterator[tuple[Any, int]]:
        """See :meth:`RowEncoder.parts`."""
        return self._whole.parts(self._visible_entries(entries), live_only=live_only)

    def _visible_entries(self, entries: Iterable[tuple[bytes, Siblings]]) -> Iterator[tuple[bytes, Siblings]]:
        for key, siblings in entries:
            yield key, self._visible(key, siblings) if key.startswith(_STATUS_KEY) else siblings

    def _visible(self, key: bytes, siblings: Siblings) -> Siblings:
        if self._rights().reads_whole(Path.from_key(key)):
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
        if isinstance(status.get(OPENINGS), list):
            excerpt[OPENINGS] = [_without_entrances(line) for line in filter(self._is_readable, status[OPENINGS])]
        return excerpt

    def _may_concern_user(self, row: Any) -> bool:
        """Return False for a fault of hidden points. One whose points are yet to be declared has to be shown."""
        if not isinstance(row, dict) or not isinstance(row.get("path"), Path):
            return False
        points = self._devices.household.configured_below(row["path"])
        return not points or any(map(self._rights().reads, points))

    def _is_readable(self, item: Any) -> bool:
        text = item.get("path") if isinstance(item, dict) else item
        return any(map(self._rights().reads, paths_in([text])))


def _without_entrances(opening: Any) -> dict[str, Any]:
    """Keep what a page needs to ask first, without the names of the rule and of the entrances."""
    return {key: opening[key] for key in ("path", "on") if isinstance(opening, dict) and key in opening}
