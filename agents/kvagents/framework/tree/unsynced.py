"""Writes readings again that a node has accepted as ``lazy``, and then lost in a crash."""

from __future__ import annotations

import math
import sys
from collections.abc import Callable
from contextlib import suppress
from typing import Any, Final, NamedTuple

from kvnode.client import Client, KvError, NotFound, Refused, Written
from kvnode.core.path import Path
from kvnode.data.clock import SYSTEM

AT_RISK_S: Final = 120.0
"""A reading that was written longer than this before the connection broke is on the node's disk."""


class _Reading(NamedTuple):
    value: Any
    stamp: int
    at: float


class Unsynced:
    """The last lazy write to each path."""

    def __init__(self) -> None:
        self._readings: dict[Path, _Reading] = {}

    def note(self, path: Path, value: Any, written: Written) -> None:
        """Remember a lazy write."""
        self._readings[path] = _Reading(value, written.stamp, SYSTEM.steady())

    def note_unstored(self, path: Path, value: Any) -> None:
        """Remember a reading that the node has applied but could not store. It stays at risk."""
        self._readings[path] = _Reading(value, sys.maxsize, math.inf)

    def forget(self, path: Path) -> None:
        """Note that a newer value is on its way."""
        self._readings.pop(path, None)

    async def restore(self, kv: Client, is_fed: Callable[[Path], bool]) -> None:
        """After each reconnect, restore the lost readings of the points that the agent still feeds."""
        last_node = ""
        async for node in kv.link_changes():
            if not node:
                since = SYSTEM.steady() - AT_RISK_S
                self._readings = {path: reading for path, reading in self._readings.items() if reading.at > since}
            elif node != last_node:  # the old node may yet pass them on, and they would then be conflicts
                last_node = node
                self._readings.clear()
            else:
                await self._rewrite_lost(kv, is_fed)

    async def _rewrite_lost(self, kv: Client, is_fed: Callable[[Path], bool]) -> None:
        for path, reading in list(self._readings.items()):
            with suppress(KvError):
                is_lost = is_fed(path) and await _may_be_lost(kv, path, reading)
                if is_lost and self._readings.get(path) is reading:
                    await kv.set(path, reading.value, ack="lazy", if_changed=True, idempotent=True, raw=True)


async def _may_be_lost(kv: Client, path: Path, reading: _Reading) -> bool:
    try:
        return (await kv.get(path)).stamp < reading.stamp
    except (NotFound, Refused):
        return True
