"""Limits on serving clients."""

from __future__ import annotations

from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class ClientLimits:
    """Limits on serving clients."""

    connections: int = 512
    """The maximum number of clients. A node gives clients half of its connections, and reserves the rest for peers."""
    streams: int = 256
    """The maximum number of open streams per connection."""
    writes: int = 1_024
    """The number of unacknowledged writes at which the node stops reading from a connection."""
    workers: int = 64
    """The number of other slow requests that run concurrently per connection."""
    waiting: int = 1_024
    """The number of queued slow requests at which the node stops reading from a connection."""
    output_bytes: int = 1 << 20
    """The amount of queued output above which a connection's reader and streams pause."""
    drained_bytes: int = 1 << 18
    """The amount of queued output at which they resume."""
    turn_requests: int = 256
    """The number of requests handled for one connection before others get a turn."""
    changes_bytes: int = 8 << 20
    """The size limit of the reply to one request for past changes. The client requests the rest separately."""
    memory_bytes: int = 0
    """The size of the process near which new values are refused, or 0 for no limit."""
    timeout_ms: int = 3_600_000
    """The upper limit on a write's timeout."""
    wait_ms: int = 60_000
    """The longest that a resuming watch waits for the node to catch up with its context."""
    idle_s: float = 120.0
    """The idle time after which a connection is closed. Clients ping more often than this."""
