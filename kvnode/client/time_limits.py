"""One time limit for a call that makes several requests.

Inside :func:`time_limit`, no request waits for a node beyond the limit. A request that has been sent still gets
:attr:`Options.grace` for its answer, so a call with little time succeeds at a node that responds. The requests fail by
themselves instead of being cancelled, so that the error says whether a write may have been applied.
"""

from __future__ import annotations

import math
from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Final

import anyio

SHORTEST_S: Final = 1.0
"""A shorter limit means "do not wait for others", and must not fail a call whose connection is just being renewed."""
_deadline: Final[ContextVar[float | None]] = ContextVar("kvnode.client.deadline", default=None)


@contextmanager
def time_limit(seconds: float) -> Iterator[None]:
    """Limit the requests and listings of the block. It must not start tasks, which would inherit the limit."""
    token = _deadline.set(anyio.current_time() + time_left(max(seconds, SHORTEST_S)))
    try:
        yield
    finally:
        _deadline.reset(token)


@contextmanager
def overtime(seconds: float) -> Iterator[None]:
    """Like :func:`time_limit`, but in place of the current limit, which may have run out."""
    token = _deadline.set(anyio.current_time() + seconds)
    try:
        yield
    finally:
        _deadline.reset(token)


def time_left(most_s: float = math.inf) -> float:
    """Return the seconds that remain of the current limit, but no more than `most_s`."""
    deadline = _deadline.get()
    if deadline is None:
        return most_s
    return min(most_s, max(deadline - anyio.current_time(), 0.0))
