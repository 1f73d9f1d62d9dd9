"""A command's connection to a node, with one timeout setting for all requests."""

from __future__ import annotations

import os
from collections.abc import AsyncIterable, AsyncIterator, Iterator, Sequence
from contextlib import AsyncExitStack, asynccontextmanager, contextmanager, suppress
from pathlib import Path as FilePath
from typing import TYPE_CHECKING, Final, TypeVar

import anyio

from kvnode.cli.connecting.address import is_served, node_address
from kvnode.cli.errors import CliError, Exit, complain
from kvnode.cli.settings import GlobalOptions
from kvnode.data.catching_up import catching_up
from kvnode.data.system.user_folders import has_own_key

if TYPE_CHECKING:
    from kvnode.client import Client
    from kvnode.codec.client_messages import Op

_T = TypeVar("_T")

AUTHOR: Final = "kv"
WRITE_GRACE_S: Final = 3.0
"""Extra time for the reply to a write. The node may use the whole timeout before it reports a missing ack."""
RETRY_S: Final = 0.2
LAST_ATTEMPT_S: Final = 1.0
"""The least time for an attempt to connect, so that the last one still learns why it fails."""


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
async def open_session(settings: GlobalOptions, *, waits: bool | None = None) -> AsyncIterator[CommandSession]:
    """Connect to the node that `settings` selects. See :func:`open_node` for `waits`."""
    from kvnode.client.api import observe_writes
    from kvnode.core.path import Path

    def note_configuration(ops: Sequence[Op]) -> None:
        for op in ops:
            if len(op.path) >= 3 and op.path[0] == "agent" and op.value is not None:
                settings.configured.add(Path(op.path))

    async with open_node(settings.node, settings, waits=waits) as link:
        observe_writes(link.client, note_configuration)
        yield link


@asynccontextmanager
async def open_node(
    given: str | None, settings: GlobalOptions, *, waits: bool | None = None
) -> AsyncIterator[CommandSession]:
    """Connect to the given node, or else the default one.

    With `waits`, a node that has not started yet gets until the timeout. By default, ``--timeout`` turns that on.
    """
    from kvnode.client import Unavailable

    if waits is None:
        waits = settings.timeout_given
    deadline = anyio.current_time() + settings.timeout_s
    limit_s = settings.timeout_s
    async with AsyncExitStack() as stack:
        while True:
            address = node_address(given)  # a starting node's socket appears only now
            try:
                client = await stack.enter_async_context(open_client(address, limit_s))
                break
            except Unavailable as error:
                left_s = deadline - anyio.current_time()
                if not waits or left_s <= 0:
                    raise
                if shuts_us_out(address, error) and node_address(given) == address:
                    raise
            await anyio.sleep(min(RETRY_S, left_s))
            limit_s = min(settings.timeout_s, max(round(left_s, 1), LAST_ATTEMPT_S))
        yield CommandSession(client, address, settings.timeout_s)


def shuts_us_out(address: str, error: BaseException) -> bool:
    """Return True if a node runs at the address, and does not let this user in."""
    socket = FilePath(address.removeprefix("unix:"))
    if address.startswith("unix:") and is_served(socket) and not os.access(socket, os.W_OK):
        return True
    return "login_required" in getattr(error, "fields", {}).get("codes", ())


def turns_us_away(address: str, error: BaseException) -> bool:
    """Return True if a node runs at the address, although it could not be used: it has refused us, or it hangs."""
    if set(getattr(error, "fields", {}).get("codes", ())) - {"unavailable"}:
        return True
    return address.startswith("unix:") and is_served(FilePath(address.removeprefix("unix:")))


@asynccontextmanager
async def open_client(address: str, timeout_s: float) -> AsyncIterator[Client]:
    """Connect a client. Tests replace this function with a fake."""
    from kvnode.client import KvError, connect

    identity = None
    if not address.startswith("unix:") and has_own_key(os.environ):
        from kvnode.cli.trust.key_files import own_identity

        identity = own_identity()
    async with connect(address, author=AUTHOR, timeout=timeout_s, identity=identity) as client:
        yield client
        if client.user is not None and client.trust.listed:
            from kvnode.cli.trust.sight import tell_unseen

            with anyio.move_on_after(timeout_s), suppress(KvError):
                await tell_unseen(client, client.trust.listed)
