"""The link layer running on a serial port. A line outlives its sessions, so the port stays open and locked."""

from __future__ import annotations

import logging
import os
from collections import deque
from typing import Final

import anyio

from kvnode.data.text.printable import printable
from kvsat.wire.half_duplex import HalfDuplexLink
from kvsat.wire.link import TEXT, UP, Link

from .address import Address
from .serial_port import SerialPort, read_key

WRITE_RETRY_MS: Final = 10
TEXT_LINES_PER_MINUTE: Final = 120
_PROBLEMS: Final = {
    "version": "the other end uses another version of the link layer; upgrade the older node",
    "sealed": "the other end uses a key; add the same key=FILE here",
    "unsealed": "the other end uses no key; add the same key=FILE there",
    "key": "the other end uses a different key; copy one key file to both ends",
    "duplex": "only one end is half duplex; set half=1 on both ends or on neither",
    "unheard": "the other end does not hear this one; check the wire from TX here to RX there",
    "echo": "the line echoes what is sent; set half=1 for RS-485, or start the node at the other end",
}

_log: Final = logging.getLogger(__name__)


class SerialLine:
    """A port and its link, driven by one task at a time. Methods raise PortError."""

    def __init__(self, address: Address) -> None:
        settings = address.line
        key = read_key(settings.key_file) if settings.key_file else None
        self.address: Final = address
        self.link: Final = (HalfDuplexLink if settings.half_duplex else Link)(os.urandom(32), settings.baud, key=key)
        self.port: Final = SerialPort(address.path, settings)
        self.events: Final[deque[tuple[int, bytes]]] = deque()
        """The link's events, except text, that have not been handled yet."""
        self.now = 0
        """Milliseconds at the last :meth:`read`. One reading serves a whole round, so that no deadline is missed."""
        self._key: Final = key
        self._sleep: anyio.CancelScope | None = None
        self._bytes_read = 0
        self._text_bytes = 0
        self._log_minute = 0
        self._logged = 0

    def key_changed(self) -> bool:
        """Return True if the key file has been edited since the line was opened."""
        return self._key is not None and read_key(self.address.line.key_file) != self._key

    async def connect(self, timeout_s: float) -> str | None:
        """Wait for a new session. Return None, or after the timeout the likely cause and what to do."""
        self.link.problem, self.link.paused = "", False
        self._bytes_read = self._text_bytes = 0
        damaged = self.link.damaged
        with anyio.move_on_after(timeout_s):
            while True:
                self.read()
                while self.events:
                    if self.events.popleft()[0] == UP:
                        return None
                while self.write_frame():
                    pass
                await self.sleep()
        return self._diagnosis(damaged)

    def read(self) -> None:
        """Pass input to the link, and collect its events."""
        self.now = round(anyio.current_time() * 1000)
        data = self.port.read()
        self._bytes_read += len(data)
        self.link.feed(data, self.now)
        for kind, content in self.link.events():
            if kind == TEXT:
                self._log_text(content)
            else:
                self.events.append((kind, content))

    def write_frame(self) -> bool:
        """Write one frame. Return False if none is due or the port is full."""
        frame = self.link.output(self.now) if self.port.write() else b""
        return bool(frame) and self.port.write(frame)

    async def sleep(self) -> None:
        """Wait for input, the link's next deadline, or :meth:`wake`."""
        wait_ms = self.link.wait_ms(self.now) if self.port.write() else WRITE_RETRY_MS
        with anyio.CancelScope(deadline=(self.now + wait_ms) / 1000) as self._sleep:
            await self.port.readable()

    def wake(self) -> None:
        """End the current :meth:`sleep`."""
        if self._sleep is not None:
            self._sleep.cancel()

    def _diagnosis(self, damaged_before: int) -> str:
        link = self.link
        if link.problem:
            return _PROBLEMS[link.problem]
        if self._text_bytes * 2 > self._bytes_read:
            return "text arrives, but no frames; turn off the console on the other end's port, and start its node"
        if link.damaged > damaged_before or (self._bytes_read and not link.half_duplex):
            return f"bytes arrive, but no frames; check that the other end is at {self.address.line.baud} baud"
        return "nothing arrives; check the cable, and that the node at the other end has its port as a --peer"

    def _log_text(self, line: bytes) -> None:
        self._text_bytes += len(line)
        minute = self.now // 60_000
        self._logged = self._logged + 1 if minute == self._log_minute else 1
        self._log_minute = minute
        if self._logged <= TEXT_LINES_PER_MINUTE:
            text = printable(line.decode())
            _log.info("text on the line", extra={"port": self.address.path, "text": text})
        elif self._logged == TEXT_LINES_PER_MINUTE + 1:
            _log.info("too much text on the line, skipping up to a minute", extra={"port": self.address.path})
