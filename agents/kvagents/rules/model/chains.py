"""Follows which rules have triggered one another, so that loops are noticed. Pure."""

from __future__ import annotations

from datetime import datetime, timedelta
from typing import Any, Final

from kvagents.framework import NOTHING
from kvnode.core.path import Path

CAUSED_WITHIN: Final = timedelta(seconds=10)
"""A change within this time of a rule's write is attributed to that rule."""


class Chains:
    """The rules behind the last write or event at each path."""

    def __init__(self) -> None:
        self._wrote: Final[dict[Path, tuple[tuple[str, ...], datetime, Any]]] = {}

    def note(self, path: Path, chain: tuple[str, ...], now: datetime, value: Any = NOTHING) -> None:
        """Record the chain of rules that led to a write or event at `path`."""
        self._wrote[path] = (chain, now, value)

    def leading_to(self, path: Path, now: datetime, value: Any = NOTHING) -> tuple[str, ...]:
        """Return the chain of rules that caused `path` to take `value`, if it is recent."""
        chain, time, written = self._wrote.get(path, ((), now, NOTHING))
        is_echo = NOTHING in (value, written) or value == written
        return chain if is_echo and now - time <= CAUSED_WITHIN else ()

    def clear(self) -> None:
        """Forget all chains."""
        self._wrote.clear()
