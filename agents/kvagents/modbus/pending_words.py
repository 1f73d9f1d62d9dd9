"""Keeps a register that is read, changed and written back from undoing an earlier write. Pure.

A reading may lack a recent write for two reasons. The unit may be slow to show it, and then the write must be carried
over. Or the unit has reset the bit after a pulse, and carrying it over would give a second pulse. So a write is carried
over only for a unit that has shown one late before. For any other, the caller waits until it shows or is overdue.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

from kvagents.framework.driving.pending_writes import MAX_PENDING, OBEY_S


@dataclass(slots=True)
class _Write:
    mask: int
    bits: int
    overdue_at: float
    is_pulse: bool
    was_missed: bool = False


class PendingWords:
    """The writes to the holding registers of one unit that no reading has shown yet."""

    def __init__(self) -> None:
        self._writes: Final[dict[int, list[_Write]]] = {}
        self._is_slow = False

    def note_write(self, address: int, mask: int, bits: int, now: float, *, is_pulse: bool = False) -> None:
        """Note that the unit has accepted the `bits` within `mask`."""
        writes = self._writes.setdefault(address, [])
        for earlier in writes:
            if earlier.mask & mask:
                earlier.was_missed = False  # if it shows now, that may be this write's doing
        writes.append(_Write(mask, bits & mask, now + OBEY_S, is_pulse))
        del writes[:-MAX_PENDING]

    def note_reading(self, first: int, words: list[int], now: float) -> None:
        """Drop the writes that are overdue, or that these registers show."""
        for address in [address for address in self._writes if first <= address < first + len(words)]:
            word = words[address - first]
            unsettled_bits = 0
            for write in self._writes.pop(address):
                if now >= write.overdue_at:
                    continue
                is_shown = word & write.mask == write.bits
                if is_shown and not write.mask & unsettled_bits:
                    self._is_slow |= write.was_missed
                    continue
                write.was_missed |= not is_shown
                unsettled_bits |= write.mask
                self._writes.setdefault(address, []).append(write)

    def completed(self, address: int, word: int, keep: int, waited_s: float) -> int | None:
        """Add the pending writes to the bits in `keep` of a register that was just read. None means: read it again.

        The wait is bounded, because a bit that never shows may be written over and over.
        """
        may_wait = waited_s < OBEY_S
        completed = word
        for write in self._writes.get(address, ()):
            mask = write.mask & keep
            if not write.is_pulse:
                completed = completed & ~mask | write.bits & mask
            elif mask and self._is_slow and may_wait:
                return None
        if self._is_slow or completed == word:
            return completed
        return None if may_wait else word
