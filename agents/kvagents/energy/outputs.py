"""Controller outputs, written only when they change or are due for renewal."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

import anyio

from kvagents.framework.driving.turns import Turn
from kvagents.framework.link import Link
from kvnode.client import ABSENT
from kvnode.core.path import Path


class Leases:
    """The setpoints of one device, written together as leases and renewed after a third of their time."""

    def __init__(self, link: Link, lease_s: float = 30.0) -> None:
        self._link: Final = link
        self._lease_s: Final = lease_s
        self._written: tuple[Mapping[Path, Any], Turn | None] | None = None
        self._held: set[Path] = set()
        self._renew_at = 0.0

    async def set(self, values: Mapping[Path, Any], turn: Turn | None = None) -> None:
        """Hold these values, in answer to the device's `turn`, and release all others."""
        now = anyio.current_time()
        if not (values or self._held) or ((values, turn) == self._written and now < self._renew_at):
            return
        self._held |= values.keys()  # a write that seems to fail may still arrive
        self._written = None
        writes = {path: values.get(path, ABSENT) for path in sorted(self._held)}
        if await self._link.write(writes, ttl=self._lease_s, answers=turn) is not None:
            self._written, self._held, self._renew_at = (values, turn), set(values), now + self._lease_s / 3

    def release(self) -> None:
        """Queue the deletion of all setpoints. If the agent is stopping, it is sent during shutdown."""
        for path in self._held:
            self._link.tell(path, ABSENT)


class Conditions:
    """Error records for lasting conditions, written when they change rather than in every cycle.

    They are filed below the binding's entry, because an error at the entry itself would mark all its values as lost.
    """

    def __init__(self, link: Link) -> None:
        self._link: Final = link
        self._reported: Final[dict[tuple[str, ...], str]] = {}

    def report(self, code: str, message: str, *part: str) -> None:
        """Open the record for this code and part, or resolve it if `message` is empty."""
        place = (*part, code)
        if self._reported.get(place) != message:
            self._reported[place] = message
            if message:
                self._link.failed(self._link.path / place, code, message)
            else:
                self._link.works(self._link.path / place)
