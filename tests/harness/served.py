"""In-process nodes that also serve clients, and a scripted node for testing a client's edge cases."""

from __future__ import annotations

from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager
from typing import Any

import anyio

from kvnode.building.application import Building
from kvnode.client import Client, connect
from kvnode.client.options import Options
from kvnode.codec import client_messages as p
from kvnode.codec.admin_messages import Verified, Verify
from kvnode.codec.client import FEATURES, LAST_REQUEST, decode_request, first_frame, framed
from kvnode.node.clients.admin import Inspector
from kvnode.node.clients.limits import ClientLimits
from kvnode.node.clients.server import ClientServer
from kvnode.transport.address import parse_address
from kvnode.transport.base import Transport
from kvnode.transport.connection import Connection, ConnectionClosed
from kvnode.transport.frame_reader import Frames
from kvnode.transport.memory import MemoryTransport
from kvnode.transport.tasks import background_tasks

from .inprocess import TestNode, running_node

FAST: Options = Options(hello_timeout=20.0, backoff_first=0.005, backoff_most=0.05, grace=0.3, ping_after=60.0)
"""Client options with short delays, to keep tests fast."""


class ServedNode(TestNode):
    """A :class:`~.inprocess.TestNode` that serves clients as well as peers."""

    def __init__(self, name: str, *, limits: ClientLimits | None = None, **options: Any) -> None:
        super().__init__(name, **options)
        inspector = Inspector(self.driver, verify=self._verify)
        self.clients = ClientServer(self.driver, Building(self.driver), limits=limits, inspector=inspector)

    async def _verify(self, request: Verify, low: bytes, wait_s: float) -> list[Verified]:
        assert self.peers is not None
        return await self.peers.verifier.verify(request, low, wait_s)

    async def _accept(self, connection: Connection) -> None:
        frames = Frames(connection)
        hello = first_frame(await frames.first())
        if isinstance(hello, p.ClientHello):
            await self.clients.serve(connection, frames, hello)
        elif self.peers is not None:
            await self.peers.serve(connection, frames, hello)


@asynccontextmanager
async def served_client(
    name: str = "a", *, network: Transport | None = None, limits: ClientLimits | None = None, **options: Any
) -> AsyncIterator[tuple[ServedNode, Client]]:
    """Run a node, and yield it with a connected client."""
    network = network or MemoryTransport()
    async with running_node(ServedNode(name, limits=limits), network) as node:
        assert isinstance(node, ServedNode)
        settings: dict[str, Any] = {"options": FAST, **options}
        async with connect(str(node.address), transport=network, **settings) as client:
            yield node, client


Script = Callable[["ScriptedNode"], Awaitable[None]]


class ScriptedNode:
    """The server side of a client connection, controlled by a test."""

    def __init__(self, connection: Connection, hello: p.ClientHello, frames: Frames) -> None:
        self.connection = connection
        self.hello = hello
        self._frames = frames
        self._ready: list[bytes] = []

    async def next(self) -> Any:
        """Return the client's next request."""
        while not self._ready:
            self._ready = await self._frames.batch()
        return decode_request(self._ready.pop(0))

    def send(self, *messages: p.Message) -> None:
        """Send to the client."""
        for message in messages:
            assert self.connection.queue(framed(message))

    def welcome(
        self, name: str = "scripted", requests: int = LAST_REQUEST, features: tuple[str, ...] = FEATURES
    ) -> None:
        """Answer the hello. `requests` is the highest request tag to advertise."""
        self.send(p.ServerHello(1, name, 1, features=features, requests=requests))

    async def idle(self) -> None:
        """Stay silent until the client goes away."""
        try:
            while True:
                await self.next()
        except ConnectionClosed:
            return


@asynccontextmanager
async def scripted(network: Transport, address: str, *scripts: Script) -> AsyncIterator[list[ScriptedNode]]:
    """Serve successive connections with successive scripts, repeating the last. Yield a growing list of connections."""
    seen: list[ScriptedNode] = []

    async def accept(connection: Connection) -> None:
        frames = Frames(connection)
        hello = first_frame(await frames.first())
        assert isinstance(hello, p.ClientHello)
        node = ScriptedNode(connection, hello, frames)
        seen.append(node)
        await scripts[min(len(seen), len(scripts)) - 1](node)

    listener = await network.listen(parse_address(address))
    async with background_tasks() as tasks:
        tasks.start_soon(listener.serve, accept)
        try:
            yield seen
        finally:
            with anyio.CancelScope(shield=True):
                await listener.aclose()
