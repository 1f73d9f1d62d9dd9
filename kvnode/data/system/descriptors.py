"""Raises the file descriptor limit, 1 024 by default on many systems, to cover all of a server's connections.

A node that ran out of descriptors could not accept connections, even from peers, and its store could not open files.
"""

from __future__ import annotations

import logging
import sys
from typing import Final

SPARE: Final = 256
"""Descriptors reserved for the store, outgoing links and libraries."""

_log: Final = logging.getLogger(__name__)


def have_descriptors(connections: int) -> None:
    """Raise a node's limit, and log a warning if that is not enough."""
    wanted = connections + SPARE
    allowed = raise_limit(wanted)
    if allowed < wanted:
        _log.warning(
            "the system allows fewer open files than limits.max_connections needs",
            extra={"allowed": allowed, "needed": wanted},
        )


def raise_limit(wanted: int) -> int:
    """Raise this process's limit as far as the system allows. Return how many of the `wanted` it may open."""
    if sys.platform == "win32":
        return wanted
    import resource

    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    if soft == resource.RLIM_INFINITY or soft >= wanted:
        return wanted
    allowed = wanted if hard == resource.RLIM_INFINITY else min(wanted, hard)
    try:
        resource.setrlimit(resource.RLIMIT_NOFILE, (allowed, hard))
    except (OSError, ValueError):  # macOS has a second limit that getrlimit() does not report
        return soft
    return allowed
