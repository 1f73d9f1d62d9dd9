"""The named bounds and delays of a client's session."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from typing import Final

from .errors import Refused

LOCK_TTL_S: Final = 15.0
"""How long the lock of a dead holder lasts, unless it was taken with another time to live."""


@dataclass(frozen=True, slots=True)
class Options:
    """Connection settings for :func:`connect`. Times are in seconds."""

    hello_timeout: float = 5.0
    """How long to wait for the node's greeting."""
    backoff_first: float = 0.05
    """The first delay before reconnecting. It doubles up to `backoff_most`, with jitter."""
    backoff_most: float = 5.0
    grace: float = 2.0
    """Extra time for an answer to arrive after a call's own time limit."""
    ping_after: float = 15.0
    """Idle time before a ping. After twice this time without an answer, the client reconnects."""
    max_calls: int = 10_000
    """The limit on calls in flight."""
    write_without_disk: bool = False
    """If the node's store is failing, apply a write with ``ack="disk"`` anyway, so that it reaches watchers and peers.
    The call then raises AckTimeout instead of StoreUnavailable. This suits readings, which cannot be repeated later.
    """
    hands_over: str = ""
    """A first path element. Clients in one event loop that set this pass its events to each other directly."""
    max_call_bytes: int = 256 << 20
    """The limit on the total size of the calls in flight."""
    dates_events: bool = False
    """Give events their time in place of a deadline. A stalled node then passes them on late, with their ``age``, and
    ``send`` has no time limit. This suits reports, which cannot be repeated later.
    """
    on_shut_out: Callable[[Refused], None] | None = None
    """Gets the error when the cluster no longer lets the client in, in place of its streams. These then wait as in an
    outage. This suits a service that has other work meanwhile, and must report the refusal itself.
    """
