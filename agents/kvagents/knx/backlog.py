"""Keeps the telegrams of the bindings that wait for their turn to start."""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Iterable
from typing import Final

from kvagents.framework.planning.output_rules import DEFAULT_COMMAND_AGE_S
from kvagents.knx.heard import Hear, Heard
from kvnode.data.clock import SYSTEM

MOST_KEPT: Final = 200
"""The number of telegrams for one binding. The framework queues no more presses than that."""

Listen = Callable[[int | None, Hear], Callable[[], None]]


class Backlog:
    """Listens at `addresses` in the place of one binding, and calls `start_now` for the first value there."""

    __slots__ = ("_ends", "_start_now", "_telegrams")

    def __init__(self, listen: Listen, addresses: Iterable[int | None], start_now: Callable[[], None]) -> None:
        self._start_now: Final = start_now
        self._telegrams: deque[tuple[Heard, float]] | None = None
        self._ends: Final = [listen(address, self._keep) for address in addresses]

    def _keep(self, heard: Heard) -> None:
        if heard.payload is None:
            return
        if self._telegrams is None:
            self._telegrams = deque(maxlen=MOST_KEPT)
            self._start_now()
        self._telegrams.append((heard, SYSTEM.steady()))

    def take(self) -> list[Heard]:
        """Stop listening, and return the telegrams in order, except those that are too old to act on."""
        for end in self._ends:
            end()
        oldest = SYSTEM.steady() - DEFAULT_COMMAND_AGE_S
        return [heard for heard, heard_at in self._telegrams or () if heard_at >= oldest]
