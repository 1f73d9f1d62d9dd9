"""Handles replies that arrive after their timeout, on lines without transaction ids (RTU). Pure.

An RTU reply is identified only by unit, function and length. If the next request resembled the one that timed out,
the late reply would be matched to it. That yields a wrong value, and leaves every later reply one request behind.
Units reply in order, so after a timeout:

* the unit is sent no request with the same *shape* (function and length) as a lost one, until
* it has answered a request of another shape, after which the lost replies can no longer arrive.

Some units answer only one particular request. So a lost request may itself be repeated, since its late reply has the
right addresses, and a reply is no longer expected after ten timeouts, or ten seconds if that is longer.
"""

from __future__ import annotations

from typing import Final

from kvagents.modbus.registers import Table

LATEST_TIMEOUTS: Final = 10
LATEST_S: Final = 10.0

Shape = tuple[Table, int]
"""The table that was read, and the length of the reply in bytes."""


def shape(table: Table, count: int) -> Shape:
    """Return the shape of the reply to a request for this number of registers or bits."""
    return table, (count + 7) // 8 if table.has_bits else count * 2


class Late:
    """The requests whose answers may still come, by unit."""

    def __init__(self, timeout_s: float) -> None:
        self._latest_s: Final = max(LATEST_TIMEOUTS * timeout_s, LATEST_S)
        self._expected_until: Final[dict[int, dict[tuple[Table, range], float]]] = {}

    def _expected(self, unit: int, now: float) -> dict[tuple[Table, range], float]:
        return {read: until for read, until in self._expected_until.get(unit, {}).items() if now < until}

    def lost(self, unit: int, table: Table, addresses: range, now: float) -> None:
        """Record that a request timed out."""
        self._expected_until[unit] = self._expected(unit, now) | {(table, addresses): now + self._latest_s}

    def may_ask(self, unit: int, table: Table, addresses: range, now: float) -> bool:
        """Return True if the reply cannot be confused with a late one for other addresses."""
        if (table, addresses) in self._expected(unit, now):
            return True
        return shape(table, len(addresses)) not in self._shapes(unit, now)

    def answered(self, unit: int, table: Table, addresses: range, now: float) -> None:
        """Record a matching reply to a request that :meth:`may_ask` allowed."""
        if (table, addresses) in self._expected(unit, now):
            self.lost(unit, table, addresses, now)  # if this was the late reply, the new one is still to come
        else:
            self._expected_until.pop(unit, None)

    def probe(self, unit: int, table: Table, now: float) -> int:
        """The smallest number of registers or bits whose answer cannot be taken for a lost one."""
        counts = range(1, 126) if not table.has_bits else range(1, 2001, 8)
        lost = self._shapes(unit, now)
        return next((count for count in counts if shape(table, count) not in lost), 1)

    def _shapes(self, unit: int, now: float) -> set[Shape]:
        return {shape(table, len(addresses)) for table, addresses in self._expected(unit, now)}
