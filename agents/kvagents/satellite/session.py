"""One session with a board: the link layer on a port or socket, and requests with their replies."""

from __future__ import annotations

import os
from collections.abc import Callable
from typing import Any, Final, Protocol

import anyio

from kvagents.framework import Failed
from kvagents.satellite.messages import MAX_TEXT, Hello, Log, Reply, Value, decode
from kvnode.data.text.printable import printable
from kvsat.wire.link import DOWN, TEXT, Link
from kvsat.wire.pack import pack

HELLO_TIMEOUT_S: Final = 5.0
REPLY_TIMEOUT_S: Final = 10.0
MAX_CHANNEL: Final = 255
_PROBLEMS: Final = {
    "": "the board does not answer; check its cable and power, and that kv satellite install has been run",
    "sealed": "the board uses a key that is missing from the agent's secrets file",
    "unsealed": "the board uses no key, but the agent's secrets file has one for it",
    "key": "the board's key differs from the one in the agent's secrets file",
    "unheard": "the board does not hear the host; check the wire to its RX pin",
}


class Ended(Exception):
    """The session is over, for the reason given. `code` is that of the error to report."""

    def __init__(self, reason: str, code: str = "offline") -> None:
        super().__init__(reason)
        self.code: Final = code


class ByteStream(Protocol):
    """A byte stream that never blocks."""

    async def readable(self) -> None:
        """Wait for input."""

    def read(self) -> bytes:
        """Return what has arrived."""

    def write(self, data: bytes = b"") -> bool:
        """Write or buffer `data`. Return whether the buffer is empty."""


class BoardSession:
    """Call :meth:`open`, then keep :meth:`run` going. Both raise :class:`Ended`, as does :meth:`call`."""

    hello: Hello

    def __init__(self, line: ByteStream, baud: int, key: bytes | None, on_text: Callable[[str], None]) -> None:
        self.values: Final[dict[int, float | str]] = {}
        self.on_value: Callable[[int], None] = lambda channel: None
        self._on_text: Final = on_text
        self._line: Final = line
        self._is_cable: Final = baud > 0
        self._link: Final = Link(os.urandom(32), baud, key=key)
        self._turn: Final = anyio.Lock()
        self._sleep = anyio.CancelScope()
        self._number = 0
        self._reply = Reply(0, None, None)
        self._replied = anyio.Event()

    async def open(self) -> None:
        """Wait for the board to introduce itself."""
        with anyio.move_on_after(HELLO_TIMEOUT_S):
            while not hasattr(self, "hello"):
                await self._step()
            return
        code = "secrets" if self._link.problem in ("sealed", "unsealed", "key") else "offline"
        raise Ended(_PROBLEMS.get(self._link.problem, _PROBLEMS[""]), code)

    async def run(self) -> None:
        """Drive the line."""
        while True:
            await self._step()

    async def call(self, kind: int, *arguments: Any) -> Any:
        """Send a request and return its result. Raises Failed if the board refuses.

        Requests go one at a time, which bounds the memory that they take on the board.
        """
        async with self._turn:
            self._number, self._replied = self._number % 127 + 1, anyio.Event()
            self._link.send(0, pack([kind, self._number, *arguments]))
            self._sleep.cancel()
            with anyio.move_on_after(REPLY_TIMEOUT_S):
                await self._replied.wait()
            if not self._replied.is_set():
                raise Ended("the board has stopped answering; check its connection and power")
            if self._reply.error is not None:
                raise Failed("refused", f"the board reports {self._reply.error}")
            return self._reply.result

    async def _step(self) -> None:
        link, line, now = self._link, self._line, round(anyio.current_time() * 1000)
        while line.write() and (frame := link.output(now)):
            line.write(frame)
        with anyio.move_on_after(max(link.wait_ms(now), 1 if line.write() else 10) / 1000) as self._sleep:
            await line.readable()
        link.feed(line.read(), round(anyio.current_time() * 1000))
        for kind, data in link.events():
            if kind == TEXT and self._is_cable:  # text between frames is not authenticated
                self._on_text(printable(data.decode()[:MAX_TEXT]))
            elif kind == DOWN and hasattr(self, "hello"):
                raise Ended("the board has restarted")
            elif kind >= 0:
                self._receive(data)

    def _receive(self, data: bytes) -> None:
        match message := decode(data):
            case Hello():
                self.hello = message
            case Value(channel, value) if 0 <= channel <= MAX_CHANNEL:
                # Boards compute in single precision, where 21.3 is 21.299999237.
                self.values[channel] = float(f"{value:.7g}") if isinstance(value, float) else value
                self.on_value(channel)
            case Reply() if message.number == self._number:
                self._reply = message
                self._replied.set()
            case Log():
                self._on_text(message.text)
