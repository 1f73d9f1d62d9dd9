"""Distinguishes silent units from unresponsive or slow registers. Pure.

An unanswered request is ambiguous: a frame was lost, the unit is off, or it never replies for one of the requested
registers. So:

* After an unanswered request, a single register is read, preferably one outside that request. If this and a third
  request also go unanswered, the unit is *silent*: all its registers wait. Attempts then alternate between a
  usual request, since some units answer nothing else, and a single register, a different one each time.
* A request that goes unanswered three times in a row while the unit answers others is at fault, and is split. Its
  halves are split after one failure.
* A request that repeatedly takes several times as long as the unit's others is also split.
"""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Final

from kvagents.modbus.reads import ReadRequest
from kvagents.modbus.registers import Register, Table

SILENT_AFTER: Final = 3
AT_FAULT_AFTER: Final = 3
SLOW_S: Final = 0.25
"""A request that takes less than this never counts as slow."""
SLOW_FACTOR: Final = 4.0

Place = tuple[Table, int]
"""A request, by its table and first address."""


@dataclass(slots=True)
class Unit:
    """The observed state of one unit."""

    unanswered: int = 0
    """The number of consecutive unanswered requests."""
    last_lost: ReadRequest | None = None
    """The most recent unanswered request."""
    probes: int = 0
    """The number of single registers that have been tried."""
    quickest_s: float | None = None
    lost: dict[Place, int] = field(default_factory=dict)
    """Consecutive timeouts, by request."""
    slow: dict[Place, int] = field(default_factory=dict)
    """Consecutive slow replies, by request."""

    @property
    def is_silent(self) -> bool:
        """True if the whole unit appears to be down."""
        return self.unanswered >= SILENT_AFTER

    @property
    def needs_probe(self) -> bool:
        """True if the next request should be for a single register."""
        if self.is_silent:
            return (self.unanswered - SILENT_AFTER) % 2 == 1
        return self.unanswered > 0

    def choose(self, registers: Sequence[Register]) -> Register:
        """Choose the register to probe after an unanswered request."""
        lost = () if self.last_lost is None else self.last_lost.registers
        others = [register for register in registers if register not in lost] or registers
        self.probes += 1
        return others[self.probes % len(others)]

    def is_at_fault(self, request: ReadRequest) -> bool:
        """Return True if this request should be split before a retry: it alone is unanswered, or slow."""
        if self.is_silent:
            return False
        place = request.table, request.address
        return max(self.lost.get(place, 0), self.slow.get(place, 0)) >= AT_FAULT_AFTER

    def parted(self, request: ReadRequest, second: int) -> None:
        """Record that a request was split, with the second part starting at address `second`."""
        for counts in (self.lost, self.slow):
            if counts.pop((request.table, request.address), 0) >= AT_FAULT_AFTER:
                counts |= {(request.table, address): AT_FAULT_AFTER - 1 for address in (request.address, second)}

    def no_answer(self, request: ReadRequest) -> None:
        """Record that a request went unanswered."""
        self.unanswered += 1
        self.last_lost = request
        if not self.is_silent:
            place = request.table, request.address
            self.lost[place] = self.lost.get(place, 0) + 1

    def answered(self, request: ReadRequest, took_s: float) -> None:
        """Record a reply to a request, which may be a refusal."""
        self.unanswered = 0
        place = request.table, request.address
        self.lost.pop(place, None)
        self.quickest_s = took_s if self.quickest_s is None else min(self.quickest_s, took_s)
        if took_s > max(SLOW_S, SLOW_FACTOR * self.quickest_s):
            self.slow[place] = self.slow.get(place, 0) + 1
        else:
            self.slow.pop(place, None)
