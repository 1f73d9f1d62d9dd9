"""Widens reads of coils and discrete inputs, for boards that answer only for all of their channels. Pure.

Other devices fail if a request goes beyond their last channel, and nothing tells the two sorts apart. So:

* Once a unit has answered a request for whole bytes, that *block* is read in place of any part of it.
* After a read has failed, the whole bytes around it are tried as a block, once.
* A block is given up when the unit refuses it, or leaves it unanswered three times in a row.
"""

from __future__ import annotations

from typing import Final

BYTE: Final = 8
WIDEST: Final = 64
"""The number of channels of the largest boards."""
TRIES: Final = 3


class BitBlocks:
    """The blocks of one table of a unit. Each is a range of addresses."""

    def __init__(self) -> None:
        self._tries_left: Final[dict[range, int]] = {}

    def covering(self, wanted: range) -> range:
        """Return the addresses to request in order to read the `wanted` ones."""
        blocks = (block for block in self._tries_left if block.start <= wanted.start and wanted.stop <= block.stop)
        return max(blocks, key=len, default=wanted)

    def answered(self, requested: range) -> None:
        """Record that the unit has returned these bits."""
        if requested == _whole_bytes(requested) and len(requested) <= WIDEST:
            self._tries_left[requested] = TRIES

    def failed(self, requested: range, *, is_refused: bool) -> None:
        """Record that a request was refused, or went unanswered."""
        if requested in self._tries_left:
            self._tries_left[requested] -= 1
            if is_refused or not self._tries_left[requested]:
                del self._tries_left[requested]
            return
        block = _whole_bytes(requested)
        if block != requested and len(block) <= WIDEST:
            self._tries_left[block] = 1


def _whole_bytes(addresses: range) -> range:
    return range(addresses.start // BYTE * BYTE, (addresses.stop + BYTE - 1) // BYTE * BYTE)
