"""The broker's limits."""

from __future__ import annotations

from dataclasses import dataclass
from typing import Final

NEVER: Final = 0xFFFFFFFF
"""The MQTT 5 session expiry that means "never"."""


@dataclass(frozen=True, slots=True)
class Limits:
    """Limits on client requests. Times are in seconds."""

    packet_bytes: int = 12 << 20
    """Maximum packet size."""
    connect_bytes: int = 1 << 17
    """Maximum packet size until a CONNECT is accepted."""
    connect_s: float = 10.0
    """Timeout for the CONNECT packet."""
    keep_alive_s: int = 65_535
    """Longer intervals are shortened in MQTT 5."""
    subscriptions: int = 10_000
    """Maximum number of subscriptions per session."""
    sessions: int = 10_000
    """Maximum number of sessions. Beyond it, the offline session closest to expiry is discarded."""
    session_s: float = 14 * 86_400.0
    """Maximum time that a session outlives its connection."""
    queued: int = 10_000
    """Maximum number of QoS 1 and 2 messages queued per client. Beyond it, a connected client is disconnected and an
    offline client loses the oldest messages.
    """
    queued_bytes: int = 16 << 20
    """The same limit in bytes. It also applies to the messages that await acknowledgement."""
    unread_bytes: int = 1 << 20
    """Maximum backlog per client. Beyond it, QoS 0 messages are dropped and others are queued."""
    window: int = 1_000
    """Maximum number of unacknowledged messages per client. An MQTT 5 client may request fewer."""
    receive: int = 10_000
    """Maximum number of QoS 2 messages that a client may leave unfinished."""
    topic_aliases: int = 100
    client_id_bytes: int = 1_000
    replay: int = 200
    """The number of retained messages examined per replay step."""
