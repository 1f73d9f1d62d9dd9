"""Finds telegrams of either dialect in a stream of bytes. Pure."""

from __future__ import annotations

from typing import Final

from kvagents.meter import dsmr, sml
from kvagents.meter.telegram import Garbled, Telegram

MAX_FRAME_BYTES: Final = 16_384
_DIALECTS: Final = ((dsmr.split, dsmr.parse), (sml.split, sml.parse))


class Reader:
    """Keeps at most one frame's worth of bytes for each dialect."""

    def __init__(self) -> None:
        self._buffers: Final = [b""] * len(_DIALECTS)
        self._needs_crc = False
        self._layout: tuple[str, ...] | None = None
        self._last_layout: tuple[str, ...] | None = None
        self.unread = 0
        """The number of bytes since the last telegram."""
        self.fault = ""
        """Why the last frame since then was rejected."""

    def feed(self, data: bytes) -> list[Telegram]:
        """Return the telegrams that these bytes complete."""
        self.unread += len(data)
        telegrams = []
        for index, (split, parse) in enumerate(_DIALECTS):
            buffer = self._buffers[index] + data
            while found := split(buffer):
                frame, buffer = found
                try:
                    if frame:
                        telegrams.append(self._accept(parse(frame)))
                except Garbled as error:
                    self.fault = str(error)
            self._buffers[index] = buffer[-MAX_FRAME_BYTES:]
        return telegrams

    def _accept(self, telegram: Telegram) -> Telegram:
        if self._needs_crc and not telegram.has_crc:
            raise Garbled("no CRC")
        if not telegram.registers and not telegram.others:
            raise Garbled("no registers")
        before, self._last_layout = self._last_layout, telegram.layout
        if not telegram.has_crc and before is not None and telegram.layout not in (self._layout, before):
            raise Garbled("a field is missing or has the wrong width")  # a lasting change counts the second time
        self._layout = telegram.layout
        self._needs_crc, self.unread, self.fault = telegram.has_crc, 0, ""
        return telegram
