"""A command's connection to a node, with one timeout setting for all requests."""

from __future__ import annotations

from collections.abc import AsyncIterable, AsyncIterator, Iterator, Sequence
from contextlib import asynccontextmanager, contextmanager, suppress
from typing import TYPE_CHECKING, Final, TypeVar

import anyio

from kvnode.cli.connecting.address import node_address
from kvnode.cli.errors import CliError, Exit, complain
from kvnode.cli.settings import GlobalOptions
from kvnode.cli.trust.key_files import own_identity
from kvnode.data.catching_up import catching_up

if TYPE_CHECKING:
    from kvnode.client import Client
    from kvnode.codec.client_messages import Op

_T = TypeVar("_T")

AUTHOR: Final = "kv"
WRITE_GRACE_S: Final = 3.0
"""Extra time for the reply to a write. The node may use the whole timeout before it reports a missing ack."""


class CommandSession:
    """A connected client, with its address and timeout."""

    def __init__(self, client: Client, address: str, timeout_s: float) -> None:
        self.client = client
        self.address = address
        self.timeout_s = timeout_s

    @contextmanager
    def limit(self, extra_s: float = 0.0) -> Iterator[None]:
        """Apply the timeout to the block, and report its expiry as the node not answering."""
        with anyio.move_on_after(self.timeout_s + extra_s) as scope:
            yield
        if scope.cancelled_caught:
            raise CliError(f"no answer from {self.address} within {self.timeout_s:g} s", Exit.UNREACHABLE)

    async def each(self, rows: AsyncIterable[_T]) -> AsyncIterator[_T]:
        """Iterate over a stream, applying the timeout to each row."""
        from kvnode.client.streams import Stream
        from kvnode.client.time_limits import time_limit

        source = aiter(rows)
        while True:
            with self.limit():  # a timeout costs more than most rows, so those that have arrived share one
                if isinstance(source, Stream):
                    with time_limit(self.timeout_s + WRITE_GRACE_S):  # in place of the client's own patience
                        arrived = await source.next_items()
                else:
                    first = await anext(source, None)
                    arrived = [] if first is None else [first]
            if not arrived:
                return
            for row in arrived:
                yield row

    def warn_if_behind(self) -> None:
        """Warn the reader of values if the node lacks changes that its peers have."""
        if self.client.behind != 0:
            state = catching_up(self.client.behind)
            complain(f"the node is {state}, so values may be missing or old; kv wait --current waits for it")


@asynccontextmanager
async def open_session(settings: GlobalOptions) -> AsyncIterator[CommandSession]:
    """Connect to the node that `settings` selects."""
    from kvnode.client.api import observe_writes
    from kvnode.core.path import Path

    def note_configuration(ops: Sequence[Op]) -> None:
        for op in ops:
            if len(op.path) >= 3 and op.path[0] == "agent" and op.value is not None:
                settings.configured.add(Path(op.path))

    address = node_address(settings.node)
    async with open_client(address, settings.timeout_s) as client:
        observe_writes(client, note_configuration)
        yield CommandSession(client, address, settings.timeout_s)


@asynccontextmanager
async def open_client(address: str, timeout_s: float) -> AsyncIterator[Client]:
    """Connect a client. Tests replace this function with a fake."""
    from kvnode.client import KvError, connect

    identity = None if address.startswith("unix:") else own_identity()
    async with connect(address, author=AUTHOR, timeout=timeout_s, identity=identity) as client:
        yield client
        if client.user is not None and client.trust.listed:
            from kvnode.cli.trust.sight import tell_unseen

            with anyio.move_on_after(timeout_s), suppress(KvError):
                await tell_unseen(client, client.trust.listed)
