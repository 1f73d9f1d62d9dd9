"""Exponential back-off. Pure."""

from __future__ import annotations

from typing import Final

_MAX_EXPONENT: Final = 200
"""Avoids an overflow. A delay has reached its maximum long before."""


def backoff_s(retries: int, first_s: float, longest_s: float, factor: float = 2.0) -> float:
    """Return the delay after this many failed retries: `first_s` after none, and never more than `longest_s`."""
    return min(first_s * factor ** min(retries, _MAX_EXPONENT), longest_s)
