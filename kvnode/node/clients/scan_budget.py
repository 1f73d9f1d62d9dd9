"""Shares the event loop among the scans of all clients, so that many at once pause it no longer than a few."""

from __future__ import annotations

from itertools import islice
from typing import Final

from kvnode.core.effects import Now
from kvnode.node.driver import Driver

from .streams import TURN_KEYS, Emit, Stream

STEPS: Final = 8
"""The number of full steps that all scans together may take in a turn."""


class ScanBudget:
    """Counts the keys that scans examine. When too many are spent, scans queue up for the following turns."""

    def __init__(self, driver: Driver) -> None:
        self._driver: Final = driver
        self._tree: Final = driver.replica.tree
        self._keys_left = STEPS * TURN_KEYS
        self._queue: Final[dict[Stream, None]] = {}

    def produce(self, stream: Stream, emit: Emit) -> bool:
        """Let a scan take a step. Return False if it has to wait; it is woken when its turn has come."""
        if self._keys_left <= 0 and not stream.has_turn:
            if not self._queue:
                self._driver.post(self._next_turn)
            self._queue[stream] = None
            return False
        stream.has_turn = False
        before = self._tree.scanned
        stream.produce(emit)
        self._keys_left -= self._tree.scanned - before
        return True

    def _next_turn(self, now: Now) -> None:
        first = list(islice(self._queue, STEPS))
        for stream in first:
            del self._queue[stream]
            stream.has_turn = True
            stream.wake()
        if self._queue:
            self._driver.post(self._next_turn)
        else:
            self._keys_left = STEPS * TURN_KEYS
