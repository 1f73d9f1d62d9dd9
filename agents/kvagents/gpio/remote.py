"""The client for a chip served by ``simulated``. The protocol is newline-delimited JSON in both directions."""

from __future__ import annotations

import errno
import json
from collections.abc import AsyncGenerator, Mapping, Sequence
from contextlib import asynccontextmanager
from dataclasses import asdict
from itertools import count
from typing import Any, Final

import anyio
from anyio.abc import ByteStream
from anyio.streams.buffered import BufferedByteReceiveStream

from kvagents.framework.toolbox.tcp import connect_host
from kvagents.gpio.chip import Edge, LineInfo, Settings
from kvnode.data.text.host_port import split_host

MAX_LINE: Final = 1 << 20
CONNECT_S: Final = 5.0
RELEASE_S: Final = 1.0
"""The time limit for releasing a line, so that a silent simulator cannot hold up a stop."""
BROKEN: Final = (anyio.BrokenResourceError, anyio.ClosedResourceError, anyio.EndOfStream, anyio.IncompleteRead)


@asynccontextmanager
async def open_remote(address: str) -> AsyncGenerator[RemoteChip]:
    """Connect to the simulator at HOST:PORT."""
    try:
        host, port = split_host(address)
    except ValueError as error:
        raise OSError(errno.EINVAL, str(error)) from None
    try:
        stream = await connect_host(host, port, CONNECT_S)
    except TimeoutError:
        raise OSError(errno.ECONNREFUSED, "no answer") from None
    except OSError:
        raise OSError(errno.ECONNREFUSED, "no simulator listens there") from None
    async with stream, anyio.create_task_group() as tasks:
        chip = RemoteChip(stream)
        tasks.start_soon(chip.receive)
        yield chip
        tasks.cancel_scope.cancel()


class RemoteChip:
    """The connection to a simulator."""

    def __init__(self, stream: ByteStream) -> None:
        self._stream: Final = stream
        self._numbers: Final = count()
        self._answers: Final[dict[int, dict[str, Any]]] = {}
        self._waiting: Final[dict[int, anyio.Event]] = {}
        self._lines: Final[dict[int, RemoteLine]] = {}
        self._sending: Final = anyio.Lock()
        self._gone: Final = anyio.Event()

    async def receive(self) -> None:
        """Process messages from the simulator until it disconnects."""
        buffered = BufferedByteReceiveStream(self._stream)
        try:
            while True:
                message = json.loads(await buffered.receive_until(b"\n", MAX_LINE))
                if "edge" in message:
                    line = self._lines.get(message["edge"])
                    if line is not None:
                        line.hear(Edge(message["active"], message["time"], message["number"]))
                elif message["id"] in self._waiting:
                    self._answers[message["id"]] = message
                    self._waiting.pop(message["id"]).set()
        except BROKEN:
            pass
        finally:  # also when cancelled: nobody may go on waiting for an answer
            self._gone.set()
            for event in (*self._waiting.values(), *(line.news for line in self._lines.values())):
                event.set()

    async def ask(self, do: str, **given: Any) -> Any:
        """Send a request to the simulator and return its reply. Raises OSError, as the kernel would."""
        number, answered = next(self._numbers), anyio.Event()
        self._waiting[number] = answered
        try:
            async with self._sending:
                self.check()
                await self._stream.send(json.dumps({"id": number, "do": do, **given}).encode() + b"\n")
            await answered.wait()
        except BROKEN:
            self._gone.set()
        finally:
            self._waiting.pop(number, None)
        answer = self._answers.pop(number, None)
        if answer is None:
            self.check()
            raise OSError(errno.ENODEV, "the simulator ended")
        if "error" in answer:
            raise OSError(getattr(errno, answer["error"]), answer["text"])
        return answer.get("value")

    def check(self) -> None:
        """Raises if the simulator is gone."""
        if self._gone.is_set():
            raise OSError(errno.ENODEV, "the simulator ended")

    async def lines(self) -> Sequence[LineInfo]:
        """List all lines."""
        return [LineInfo(**info) for info in await self.ask("lines")]

    @asynccontextmanager
    async def request(self, line: int, settings: Settings, user: str) -> AsyncGenerator[RemoteLine]:
        """Request a line."""
        made = RemoteLine(self, line)
        await self.ask("request", line=line, settings=asdict(settings), user=user)
        self._lines[line] = made
        try:
            yield made
        finally:
            self._lines.pop(line, None)
            with anyio.move_on_after(RELEASE_S, shield=True):
                if not self._gone.is_set():
                    await self.ask("release", line=line)

    async def watch(self) -> None:
        """Wait until the simulator ends."""
        await self._gone.wait()
        self.check()

    async def pull(self, levels: Mapping[int, bool]) -> None:
        """Drive inputs as external hardware would."""
        for line, level in levels.items():
            await self.ask("pull", line=line, level=level)


class RemoteLine:
    """A line held by this client."""

    def __init__(self, chip: RemoteChip, line: int) -> None:
        self._chip = chip
        self._line = line
        self._edges: list[Edge] = []
        self.news = anyio.Event()

    def hear(self, edge: Edge) -> None:
        """Record an incoming edge."""
        self._edges.append(edge)
        self.news.set()

    async def get(self) -> bool:
        """Return True if the line is active."""
        return bool(await self._chip.ask("get", line=self._line))

    async def set(self, active: bool) -> None:
        """Set the level."""
        await self._chip.ask("set", line=self._line, active=active)

    async def edges(self) -> Sequence[Edge]:
        """Wait for the next edges."""
        while not self._edges:
            self._chip.check()
            self.news = anyio.Event()
            await self.news.wait()
        edges, self._edges = self._edges, []
        return edges
