"""Plans read requests: merged where that is cheaper, split where the device requires it. Pure.

A request costs more than the registers in it, so registers are read together, gaps included, within the device's
:class:`Limits`. Many devices refuse a request that touches an unmapped address, some do not reply at all, and some
are slow for one register. :class:`Reads` adapts: a failed request is split at its widest gap, which becomes a
*border* that no later request crosses. After a few requests, a failing or slow register is read alone and no longer
affects the others.
"""

from __future__ import annotations

from bisect import bisect_left, insort
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from itertools import accumulate, groupby
from typing import Final

from kvagents.modbus.registers import Register, Table

MAX_REGISTERS: Final = 125
MAX_BITS: Final = 2000
"""The protocol's limits for one request."""
DEFAULT_GAP: Final = 20
"""The largest gap to read across. Its 40 bytes cost less than the framing and pauses of another request."""


@dataclass(frozen=True, slots=True)
class Limits:
    """A device's limits: the registers per request, and the gap allowed between two wanted ones."""

    registers: int = MAX_REGISTERS
    gap: int = DEFAULT_GAP

    def of(self, table: Table) -> tuple[int, int]:
        """Return the maximum size and gap for a table. Sixteen bits count as one register."""
        return (min(self.registers * 16, MAX_BITS), self.gap * 16) if table.has_bits else (self.registers, self.gap)


@dataclass(frozen=True, slots=True)
class ReadRequest:
    """A read request, defined by the wanted registers in address order."""

    registers: tuple[Register, ...]

    @property
    def unit(self) -> int:
        """The unit ID."""
        return self.registers[0].unit

    @property
    def table(self) -> Table:
        """The table that is read."""
        return self.registers[0].table

    @property
    def address(self) -> int:
        """The first address."""
        return self.registers[0].address

    @property
    def count(self) -> int:
        """The number of registers or bits to read."""
        return max(register.end for register in self.registers) - self.address

    def words_of(self, register: Register, answer: Sequence[int]) -> Sequence[int]:
        """Return the words of the reply that belong to `register`."""
        first = register.address - self.address
        return answer[first : first + register.size]


class Reads:
    """Plans the requests of one connection, and remembers where they must be split."""

    def __init__(self) -> None:
        self._borders: Final[dict[tuple[int, Table], list[int]]] = {}

    def plan(self, registers: Iterable[Register], limits: Limits) -> list[ReadRequest]:
        """Cover these registers with as few requests as the limits allow."""
        requests: list[ReadRequest] = []
        wanted = sorted(set(registers), key=lambda r: (r.unit, r.table.value, r.address, r.end, r.type, r.order))
        for (unit, table), group in groupby(wanted, key=lambda r: (r.unit, r.table)):
            borders = self._borders.get((unit, table), [])
            requests += _joined(list(group), borders, *limits.of(table))
        return requests

    def forget(self, unit: int) -> None:
        """Drop the borders of a unit, whose failures were not caused by single registers after all."""
        for table in Table:
            self._borders.pop((unit, table), None)

    def split(self, request: ReadRequest) -> int | None:
        """Split a request from now on, after a failure that one of its registers may have caused.

        Returns the first address of the second part, or None if the request cannot be split.
        """
        ends = list(accumulate((register.end for register in request.registers), max))  # registers may overlap
        places = [
            (after.address - end, -abs(2 * index - len(ends)), after.address)
            for index, (end, after) in enumerate(zip(ends, request.registers[1:], strict=False), 1)
            if after.address >= end
        ]
        if not places:
            return None
        border = max(places)[2]
        insort(self._borders.setdefault((request.unit, request.table), []), border)
        return border


def _joined(registers: list[Register], borders: Sequence[int], size: int, gap: int) -> list[ReadRequest]:
    """Merge the sorted registers of one table into requests. Overlapping ones stay together if they fit."""
    parts: list[list[Register]] = [[registers[0]]]
    first, end = registers[0].address, registers[0].end
    for register in registers[1:]:
        fits = max(end, register.end) - first <= size and register.address - end <= gap
        if fits and not _is_between(borders, end, register.address):
            parts[-1].append(register)
            end = max(end, register.end)
        else:
            parts.append([register])
            first, end = register.address, register.end
    return [ReadRequest(tuple(part)) for part in parts]


def _is_between(borders: Sequence[int], end: int, address: int) -> bool:
    """True if there is a border from `end` to `address`."""
    place = bisect_left(borders, end)
    return place < len(borders) and borders[place] <= address
