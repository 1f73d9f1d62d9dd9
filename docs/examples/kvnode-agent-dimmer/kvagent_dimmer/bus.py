"""The only I/O of this agent: lines to and from the box."""

from __future__ import annotations

from collections.abc import AsyncIterator, Callable, Iterator
from contextlib import asynccontextmanager, contextmanager
from typing import Self

import anyio
from anyio.abc import ByteStream, SocketAttribute
from anyio.streams.buffered import BufferedByteReceiveStream

from kvagents.framework.errors import Failed
from kvagents.framework.toolbox.tcp import discard_late_data

TIMEOUT_S = 3.0
PROBE_EVERY_S = 2.0
MAX_LINE = 80


class Box:
    """A connection to the box; see :meth:`at`. Methods raise :class:`Failed`."""

    def __init__(self, stream: ByteStream, where: str) -> None:
        self.levels: dict[int, int] = {}
        """The last reported level of each lamp, in percent."""
        self._stream = stream
        self._where = where
        self._listeners: list[tuple[int, Callable[[int], None]]] = []
        self._one_at_a_time = anyio.Lock()
        self._wanted = ""
        self._answer = ""
        self._answered = anyio.Event()

    @classmethod
    @asynccontextmanager
    async def at(cls, address: str, pin: str | None = None) -> AsyncIterator[Self]:
        """Connect to the box, and receive its reports until the block exits."""
        host, _, port = address.rpartition(":")
        try:
            with anyio.fail_after(TIMEOUT_S):
                stream = await anyio.connect_tcp(host, int(port))
        except (OSError, TimeoutError) as error:
            reason = str(error) or "no answer"
            raise Failed("unreachable", f"the box at {address} cannot be reached: {reason}") from None
        discard_late_data(stream.extra(SocketAttribute.raw_socket))
        async with stream, anyio.create_task_group() as tasks:
            box = cls(stream, f"the box at {address}")
            if pin is not None:
                await stream.send(f"pin {pin}\n".encode())
            tasks.start_soon(box._listen)
            tasks.start_soon(box._probe)
            yield box
            tasks.cancel_scope.cancel()

    @contextmanager
    def hearing(self, lamp: int, tell: Callable[[int], None]) -> Iterator[None]:
        """Call `tell` with the level of a lamp, now and whenever it changes."""
        listener = (lamp, tell)
        self._listeners.append(listener)
        if lamp in self.levels:
            tell(self.levels[lamp])
        try:
            yield
        finally:
            self._listeners.remove(listener)

    async def set(self, lamp: int, level: object) -> int:
        """Set a lamp's level, and return the level that the box reports back."""
        answer = await self._ask(f"set {lamp} {level}", wanted=f"{lamp} {level}")
        if answer.startswith("?"):
            raise Failed("refused", f"{self._where} says to 'set {lamp} {level}': {answer}")
        return self.levels[lamp]

    async def _probe(self) -> None:
        """Fail the connection if the box hangs. It reports only changes, so its silence alone means nothing."""
        while True:
            await anyio.sleep(PROBE_EVERY_S)
            await self._ask("ping", wanted="? what")  # the box rejects any unknown word, which shows that it works

    async def _ask(self, command: str, wanted: str) -> str:
        """Send a command, and return the `wanted` line or the box's refusal."""
        async with self._one_at_a_time:
            self._wanted = wanted
            self._answered = anyio.Event()
            try:
                with anyio.fail_after(TIMEOUT_S):
                    await self._stream.send(f"{command}\n".encode())
                    await self._answered.wait()
            except (TimeoutError, anyio.BrokenResourceError):
                raise Failed("timeout", f"{self._where} does not answer") from None
            return self._answer

    async def _listen(self) -> None:
        lines = BufferedByteReceiveStream(self._stream)
        while True:
            try:
                line = (await lines.receive_until(b"\n", MAX_LINE)).decode("ascii", "replace")
            except (anyio.IncompleteRead, anyio.BrokenResourceError, anyio.DelimiterNotFound):
                raise Failed("closed", f"{self._where} closed the connection") from None
            first, _, level = line.partition(" ")
            if first.isdigit() and level.isdigit():
                self.levels[int(first)] = int(level)
                for lamp, tell in self._listeners:
                    if lamp == int(first):
                        tell(int(level))
            if first == "?" or line == self._wanted:  # other levels are reports that crossed the command
                self._answer = line
                self._answered.set()
