"""Finds the events that were held up in a silent host, and are out of date when it returns. Pure.

Events keep their order for each sending node. But a gateway or an agent moves to another host when its own falls
silent. If the link outlasts the silence, their last events then arrive after newer ones.
"""

from __future__ import annotations

import math
from collections.abc import Collection
from dataclasses import dataclass, field
from typing import Final

from kvnode.core.messages import Event

FLUSH_S: Final = 1.5
"""The events that were held up arrive within this time of their host's return."""
LINK_S: Final = 120.0
"""No link outlasts a silence of this length."""


@dataclass(slots=True)
class _Silence:
    began_at: float
    ended_at: float = math.inf
    sent_elsewhere: set[tuple[str, tuple[str | int, ...]]] = field(default_factory=set)
    """The author and path of each event that came from another host meanwhile."""


class LateEvents:
    """The recent silences of other hosts. Times are in seconds of a steady clock."""

    def __init__(self) -> None:
        self._unheard: frozenset[str] = frozenset()
        self._silences: Final[dict[str, _Silence]] = {}

    def note_unheard(self, hosts: Collection[str], now: float) -> None:
        """Take the hosts that are silent now."""
        for host in hosts:
            if host not in self._unheard:
                self._silences[host] = _Silence(now)
        self._unheard = frozenset(hosts)
        for host, silence in list(self._silences.items()):
            if host not in hosts:
                silence.ended_at = min(silence.ended_at, now)
            if now >= min(silence.ended_at + FLUSH_S, silence.began_at + LINK_S):
                del self._silences[host]

    def is_overtaken(self, event: Event, now: float) -> bool:
        """Take an event. Return True if it is late, and its author has since sent one on its path from elsewhere."""
        if not self._silences or event.path[0] == "@":
            return False
        key = event.author, event.path
        own = self._silences.get(event.name)
        if own is not None and now < own.ended_at + FLUSH_S:
            return key in own.sent_elsewhere
        for silence in self._silences.values():
            if now < silence.ended_at:
                silence.sent_elsewhere.add(key)
        return False
