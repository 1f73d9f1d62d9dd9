"""Lets a counter follow new additions while its node is behind. Pure.

That node's total lacks shares that the reader has seen. So the reader keeps its own total, and adds what the node's
total has gained through the node's own writes. Any other gain may be a share that the reader has counted already.
"""

from __future__ import annotations

from collections.abc import Container
from typing import Final, NamedTuple

from kvnode.codec.client_messages import Row
from kvnode.codec.value_bytes import pack, unpack
from kvnode.data.counters import decimal_sum

from .guard import Dots


class _Total(NamedTuple):
    amount: float
    foreign_dots: frozenset[tuple[str, int]]


def packed_total(row: Row) -> bytes:
    """Return the encoded value of a counter's row."""
    return bytes(row.siblings[0].body.value) if row.value is None else row.value


class GuardedTotals:
    """The last totals of one node that is behind. `own` has its running incarnations."""

    def __init__(self, own: Container[str]) -> None:
        self._own: Final = own
        self._totals: Final[dict[bytes, _Total]] = {}

    def raised(self, key: bytes, row: Row, held: Dots, held_total: bytes) -> bytes | None:
        """Return the reader's new total for a row that the guard has refused, or None if it stays."""
        foreign = [(share.inc, share.tick) for share in row.siblings[: row.live] if share.inc not in self._own]
        total = _Total(unpack(packed_total(row)), frozenset(foreign))
        before = self._totals.get(key)
        self._totals[key] = total
        if before is None and not any(incarnation in self._own for incarnation, _ in held):
            before = _Total(0, frozenset())
        if before is None or before == total or before.foreign_dots != total.foreign_dots:
            return None
        return pack(decimal_sum(unpack(held_total), decimal_sum(total.amount, -before.amount)))
