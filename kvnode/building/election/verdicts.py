"""Decides for each other host whether this node has everything that it wrote while they were apart. Pure.

A heartbeat names its sender's last write. A host that was silent, has restarted, or ran an agent which is active
elsewhere is *catching up* until this node knows all writes up to the one in a later heartbeat. From then on it is
*current*. Agents wait for that verdict, and never for a fixed time.

For example, cellar returns, and its first heartbeat names its write 120. This node has its writes up to 95, so cellar
is catching up. It is current once 96 to 120 have arrived, even if it has written more by then.
"""

from __future__ import annotations

from collections.abc import Callable, Set
from dataclasses import dataclass
from typing import Final

from kvnode.core.ticks import Dot
from kvnode.model.hosts import Meeting

HasAll = Callable[[str, Dot | None], bool]
"""Returns True if this node has all of a host's writes up to a dot. The heartbeats of release 0.4 name none."""


@dataclass(slots=True)
class _Host:
    awaited: Dot | None
    """The last write of the first heartbeat after the separation. A later one could run ahead for ever."""
    clock_ahead_s: float
    is_separated: bool = False
    meeting: Meeting | None = None


class Verdicts:
    """The verdicts of one node. `has_all` looks into its replica."""

    def __init__(self, has_all: HasAll) -> None:
        self._has_all: Final = has_all
        self._hosts: Final[dict[str, _Host]] = {}

    def on_heartbeat(self, name: str, last_write: Dot | None, clock_ahead_s: float, *, was_separated: bool) -> None:
        """Take a heartbeat. `was_separated` means that the host was silent or contending until now."""
        host = self._hosts.get(name)
        if host is not None:
            has_restarted = _run_of(last_write) != _run_of(host.awaited)
            was_interrupted = was_separated or host.is_separated or has_restarted
            if not was_interrupted:
                host.clock_ahead_s = clock_ahead_s
                return
        self._hosts[name] = _Host(last_write, clock_ahead_s)

    def step(self, separated: Set[str]) -> None:
        """Decide anew. The hosts that are `separated` are silent, or run an agent that is active elsewhere."""
        for name, host in self._hosts.items():
            host.is_separated = name in separated
            if host.is_separated:
                host.meeting = None
            elif host.meeting is None and self._has_all(name, host.awaited):
                host.meeting = Meeting(str(host.awaited or ""), round(host.clock_ahead_s, 1))

    def has_news(self) -> bool:
        """Return True if the next step will find a host current."""
        waiting = ((name, host) for name, host in self._hosts.items() if host.meeting is None and not host.is_separated)
        return any(self._has_all(name, host.awaited) for name, host in waiting)

    def heard(self) -> Set[str]:
        """Return all hosts that have been heard."""
        return self._hosts.keys()

    def current(self) -> dict[str, Meeting]:
        """Return the hosts that are current."""
        return {name: host.meeting for name, host in sorted(self._hosts.items()) if host.meeting is not None}

    def not_current(self) -> set[str]:
        """Return the hosts that have been heard, and are not current."""
        return {name for name, host in self._hosts.items() if host.meeting is None}


def _run_of(write: Dot | None) -> str | None:
    return None if write is None else write.inc
