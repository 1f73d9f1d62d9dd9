"""Writes the records of :mod:`kvnode.security.last_use` for the clients of a node."""

from __future__ import annotations

from contextlib import suppress
from typing import Final

from kvnode.codec.values import pack
from kvnode.core.change import Change
from kvnode.core.path import Path
from kvnode.core.policy import live
from kvnode.data.clock import SYSTEM
from kvnode.node import acks
from kvnode.node.driver import Driver
from kvnode.node.errors import NodeError
from kvnode.security.last_use import DueUses, writes_for


class LoginUses:
    """Records uses in the tree of `driver`."""

    def __init__(self, driver: Driver) -> None:
        self._driver: Final = driver
        self._due: Final = DueUses()

    async def note(self, place: Path | None) -> None:
        """Record that the login at `place` is in use. A node that cannot write still lets people in."""
        if place is None or not SYSTEM.is_set():
            return
        today = SYSTEM.now().date()
        if not self._due.is_first(place, today):
            return
        entries = self._driver.replica.tree.scan(place)
        stored = [Path.from_key(key) for key, siblings in entries if live(siblings, self._driver.wall_ms())]
        changes = [
            Change(path, None if value is None else pack(value), author="node")
            for path, value in writes_for(place, stored, today).items()
        ]
        if changes:
            with suppress(NodeError):
                await self._driver.propose(changes, acks.MEMORY)
