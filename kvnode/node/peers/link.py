"""A peer link, from greeting to close: a connection and its link id in the replica."""

from __future__ import annotations

import logging
import math
from collections.abc import Callable
from typing import Final

import anyio

from kvnode.codec import peer as codec
from kvnode.codec.framing import FrameError, frame
from kvnode.core.effects import LinkId
from kvnode.core.limits import Limits
from kvnode.core.messages import Digest, PeerMessage, Versions
from kvnode.core.ticks import check_name
from kvnode.transport.connection import Connection

ROOM: Final = Limits().room(None)
SHARE: Final = 8
"""Once 1/SHARE of its window has been queued, the replica is notified when the queue drains. The replica overestimates
its output: what it counts as a full window may be only a third of one.
"""
_ANSWERED: Final = (Digest, Versions)
"""Messages that a peer answers promptly, with its session or an acknowledgement."""
LINK_LEVEL: Final = -1
"""The sequence number of link-layer messages. Replicas of every version ignore it."""
BLOCKING_S: Final = 10
"""Output that occupies a serial line for longer is logged, and again each time the record doubles."""

_log: Final = logging.getLogger(__name__)


class PeerLink:
    """A link's output port (see :class:`~kvnode.node.pending.Port`) and the state of its peer.

    `proven` is the peer's authenticated name, or None if authentication is not required. `name` and `session` are empty
    until its hello arrives, at `since` (milliseconds of `Now.mono`). `fatal` means that redialling will not help.
    `room` is the link's window and chunk; see :meth:`kvnode.core.limits.Limits.room`.
    """

    def __init__(
        self, connection: Connection, *, dialled: bool, proven: str | None = None, room: tuple[int, int] = ROOM
    ) -> None:
        self.connection: Final = connection
        slow = connection.bytes_per_s is not None  # then anything queued ahead would delay live changes
        self._writable_bytes: Final = 1 if slow else max(room[0] // SHARE, 1)
        self._low_water_bytes: Final = 0 if slow else room[1]
        self._blocking_bytes = (connection.bytes_per_s or math.inf) * BLOCKING_S
        self.proven: Final = proven
        self.dialled: Final = dialled
        self.id: LinkId = 0
        self.name = ""
        self.session = 0
        self.since = 0
        self.is_metered = False
        self.fatal = False
        self.why = ""
        self.skew_ms: int | None = None
        """How far the peer's clock is ahead of ours, minus the transit time of its reply; None if unknown."""
        self.local_host = ""
        """The local address of the link's socket."""
        self.remote_host = ""
        self.bytes_out = 0
        self.awaits = False
        """True if a message that expects a reply was sent, and nothing has been received since."""
        self.on_awaiting: Callable[[], None] = lambda: None
        self._frames: list[bytes] = []
        self._since_writable = 0
        self._filled = anyio.Event()
        self._left = 0
        self._given_up = anyio.Event()

    # -- the driver's side -----------------------------------------------------------------------------------

    def send(self, seq: int, message: PeerMessage) -> None:
        """Buffer a message from the replica."""
        if not self.awaits and self._expects_reply(message):
            self.awaits = True
            self.on_awaiting()
        try:
            self._frames.append(frame(codec.encode(seq, message)))
        except FrameError as err:
            self.connection.close(str(err))

    def _expects_reply(self, message: PeerMessage) -> bool:
        """Lazy writes are acknowledged late, so each would cost a metered link a probe."""
        if self.is_metered and isinstance(message, Versions):
            return not all(version.is_lazy for version in message.versions)
        return isinstance(message, _ANSWERED)

    def flush(self) -> None:
        """Queue the buffered messages as one chunk."""
        data = b"".join(self._frames)
        self._frames.clear()
        if not data or self.connection.is_closed:
            return
        self.connection.cork()
        is_queued = self.connection.queue(data)
        self.connection.push()
        if not is_queued:
            self.connection.close("it reads too slowly")
            return
        self.bytes_out += len(data)
        self._since_writable += len(data)
        if self._since_writable >= self._writable_bytes:
            self._filled.set()
            if len(data) > self._blocking_bytes:
                self._blocking_bytes = 2 * len(data)
                seconds = len(data) // (self.connection.bytes_per_s or 1)
                fields = {"peer": self.name, "bytes": len(data), "seconds": seconds}
                _log.warning("a large change blocks the line; split it, or keep it out of the view", extra=fields)

    def close(self, why: str, fatal: bool) -> None:
        """Mark the link as dropped by the replica."""
        self.why, self.fatal = why, fatal
        self._given_up.set()

    # -- the link layer --------------------------------------------------------------------------------------

    def tell(self, message: PeerMessage) -> None:
        """Send a link-layer message."""
        data = frame(codec.encode(LINK_LEVEL, message))
        if self.connection.queue(data):
            self.bytes_out += len(data)

    def moved(self) -> bool:
        """Return whether output has been sent since the last call and more is still queued."""
        queued = self.connection.queued_bytes
        before, self._left = self._left, self.bytes_out - queued
        return queued > 0 and self._left > before

    async def finished(self) -> None:
        """Wait until the replica drops the link, then flush and close the connection.

        Flushing delivers the replica's hello, so that the other side can see the reason.
        """
        await self._given_up.wait()
        await self.connection.finish(self.why)

    async def drained(self) -> None:
        """Wait until enough output was queued and has drained for the replica to resume. Raises ConnectionClosed."""
        await self._filled.wait()
        self._filled = anyio.Event()
        self._since_writable = 0
        await self.connection.drained(self._low_water_bytes)


def is_name(text: str) -> bool:
    """Return whether `text` is a valid node name."""
    try:
        check_name(text)
    except ValueError:
        return False
    return True
