"""Finds the reply to a request among the bytes that an RS-485 adapter delivers.

Two habits of adapters put other bytes before it. While the line turns round, nobody drives it, and that may read as a
byte, usually zero. And an adapter that listens while it sends returns each request: the *echo*.

The reply to a single write is a copy of the request, so it cannot be told from an echo. Every other request shows
whether the adapter echoes. The master therefore reads before its first such write.
"""

from __future__ import annotations

from typing import Final

from pymodbus.framer.base import FramerRTU
from pymodbus.pdu import DefinePDU

from kvagents.modbus.framers import MasterFramer

COPIED_FUNCTIONS: Final = frozenset({5, 6, 8, 22})
"""The functions whose reply can be a copy of the request."""
MAX_RECEIVED: Final = 1024
"""Room for the longest echo, the longest reply, and noise."""
SHORTEST_FRAME: Final = 4
CRC_SIZE: Final = 2


class ReplyFramer(MasterFramer, FramerRTU):
    """A master's RTU framer. The library's own takes a stray byte for the start of a frame, and an echo for a reply."""

    def __init__(self) -> None:
        super().__init__(is_request=False, get_mcb=None)
        self.echoes = False
        """True if the adapter has been seen to echo."""
        self._request = b""
        self._received = b""
        self._has_echo = False
        self._is_answered = True

    @property
    def is_silent(self) -> bool:
        """True if the last request has brought nothing but the adapter's own bytes."""
        return not self._received.strip(b"\0")

    def intern_encode(self, payload: bytes, _tid: int) -> bytes:
        """Frame a request, and begin to look for its reply."""
        self._request = super().intern_encode(payload, _tid)
        self._received = b""
        self._has_echo = False
        self._is_answered = False
        return self._request

    def intern_decode(self, data: bytes) -> tuple[int, int, int, bytes]:
        """Consume all data. Return its length, and the unit and the reply without its CRC once that is complete."""
        if not self._is_answered:
            self._received = (self._received + data)[-MAX_RECEIVED:]
            self._remove_echo()
            if (reply := self._find_reply()) is not None:
                self._is_answered = True
                return len(data), reply[0], 0, reply
        return len(data), 0, 0, self.EMPTY

    @property
    def _is_copied(self) -> bool:
        return self._request[1] in COPIED_FUNCTIONS

    def _remove_echo(self) -> None:
        if self._has_echo or (self._is_copied and not self.echoes):
            return
        _, echo, rest = self._received.partition(self._request)
        if echo:
            self._has_echo = True
            self.echoes = True
            self._received = rest

    def _find_reply(self) -> bytes | None:
        unit, function = self._request[:2]
        for start in range(len(self._received) - SHORTEST_FRAME + 1):
            candidate = self._received[start:]
            is_from_unit = unit in (0, candidate[0])
            if not is_from_unit or candidate[1] & 0x7F != function:
                continue
            if self.echoes and not self._has_echo and self._request.startswith(candidate):
                return None  # the echo is still arriving
            kind = DefinePDU.lookupPduClass(candidate)
            if kind is None:
                continue
            size = kind.calculatePduSize(False, candidate)
            if not size or len(candidate) < size + CRC_SIZE:
                return None  # what follows is the data of this frame, not another frame
            if self.check_CRC(candidate[:size], int.from_bytes(candidate[size : size + CRC_SIZE])):
                if not self._has_echo and not self._is_copied and start < SHORTEST_FRAME:
                    self.echoes = False
                return candidate[:size]
        return None
