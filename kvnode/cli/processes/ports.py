"""Allocates loopback ports for child processes."""

from __future__ import annotations

import random
import socket
from typing import Final

_PORTS: Final = range(20_000, 32_000)
"""Below the ephemeral range, so that no outgoing connection takes a port while its node is down."""


def free_port() -> int:
    """Return a free loopback port, different on each call, even across processes. Raises OSError if none is found."""
    rng = random.SystemRandom()
    for _ in range(1_000):
        port = rng.choice(_PORTS)
        claim = socket.socket(type=socket.SOCK_DGRAM)
        try:
            claim.bind(("127.0.0.1", port))
            with socket.socket() as probe:
                probe.bind(("127.0.0.1", port))
        except OSError:
            claim.close()
            continue
        claim.detach()  # the UDP socket reserves the number until this process exits
        return port
    raise OSError("no free port was found")
