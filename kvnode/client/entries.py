"""The calls on entries that points, holds, locks and counters are built from."""

from __future__ import annotations

from collections.abc import Iterable
from typing import TYPE_CHECKING, Any, Final, Protocol

import anyio

from kvnode.core.path import Path

from .arguments import Patterns
from .errors import NotFound
from .items import Del, Put, Reading, Written
from .streams import TreeStream
from .time_limits import time_left

if TYPE_CHECKING:
    from .follow import FollowStream

START_WAIT_S: Final = 15.0
START_POLL_S: Final = 0.1
ONLY_STORED: Final = "it was only stored: the node is catching up, and may not know of a device there yet"


class Entries(Protocol):
    """A part of :class:`~kvnode.client.Client`."""

    async def get(self, path: Path) -> Reading:
        """Read an entry."""

    def tree(self, path: Path, *, depth: int | None = None) -> TreeStream:
        """Read a subtree."""

    def follow(self, patterns: Patterns, *, events: bool = True) -> FollowStream:
        """Follow the entries that match."""

    async def set(self, path: Path, value: Any, *, author: str | None = None) -> Written:
        """Write a value."""

    async def batch(self, writes: Iterable[Put | Del], *, author: str | None = None) -> list[Written]:
        """Apply writes atomically."""


class NodeEntries(Entries, Protocol):
    """The same, for callers that depend on which node takes a write, and on its acknowledgement."""

    @property
    def node(self) -> str:
        """The name of the connected node."""

    @property
    def behind(self) -> int | None:
        """How far the node was behind when the connection began."""

    async def status(self) -> dict[str, Any]:
        """Read the node's status."""

    async def batch(
        self,
        writes: Iterable[Put | Del],
        *,
        ack: str = ...,
        timeout: float = ...,  # noqa: ASYNC109  # the node needs to know it
        author: str | None = None,
    ) -> list[Written]:
        """Apply writes atomically."""


async def reading_or_none(client: Entries, path: Path) -> Reading | None:
    """Read an entry, or return None if it has no value."""
    try:
        return await client.get(path)
    except NotFound:
        return None


async def may_lack_devices(client: NodeEntries) -> bool:
    """Return True if the node has yet to get the tree from its peers, so that a plain path may be a device's."""
    if client.behind == 0:
        return False
    status = await client.status()
    return bool(status.get("behind", 0) != 0)


async def wait_for_start(client: NodeEntries, timeout_s: float = START_WAIT_S) -> None:
    """Give a node that is starting half of the time left to meet its peers. Until then it may lack the newest value."""
    with anyio.move_on_after(time_left(timeout_s) / 2):
        while client.behind != 0 or not client.node:
            if not (await client.status()).get("starting"):
                return
            await anyio.sleep(START_POLL_S)
