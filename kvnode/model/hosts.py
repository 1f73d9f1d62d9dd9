"""The entries below ``@.hosts``, in which each node publishes its view of the election. Pure.

An agent announces itself to its node with an event, and follows that node's entry to learn whether it is to be active.
Agents are named ``KIND/NAME``.
"""

from __future__ import annotations

import re
from datetime import datetime
from typing import Any, Final, Self

import msgspec

from kvnode.core.path import Path
from kvnode.core.ticks import Dot, durable_twin

HOSTS: Final = Path(("@", "hosts"))
CLAIMS: Final = Path(("@", "claims"))
MACHINES: Final = Path(("@", "buses")) / ("machines",)
"""Host names are reserved below this. Every agent may read and write below ``@.buses``, so it needs no grant."""
INSTANCE: Final = "instance"
"""An instance announces itself at ``@.claims.KIND.NAME.instance``."""
ANNOUNCE_EVERY_S: Final = 10.0
SILENCE_S: Final = 3.0
"""A host that has not been heard for this long can be replaced."""
HOST_DOWN: Final = "host_down"
"""The error code for hosts that are not heard."""
CATCHING_UP: Final = "catching_up"
"""The error code for a node that has long been waiting for the changes of a host that it hears."""
_AGENT_OF_AUTHOR: Final = re.compile(r"[^/]+/[^. ]+")
_ECHO: Final = re.compile(r" \[echo (\d{1,20})\]")


class Meeting(msgspec.Struct, frozen=True):
    """The moment at which a node had caught up with another host."""

    last_write: str = ""
    """The ID of that host's last write before they met."""
    clock_ahead_s: float = 0.0
    """How far its clock seemed to be ahead."""


class Standing(msgspec.Struct, frozen=True):
    """One host's view. Only agents with instances on several hosts are in `active`."""

    agents: tuple[str, ...] = ()
    """The agents that have an instance on this host."""
    lead: str = ""
    unheard: tuple[str, ...] = ()
    active: dict[str, str] = {}
    """The host on which each agent is active, or an empty text."""
    covered: tuple[str, ...] = ()
    """The agents of this host that another host is ready to run."""
    taken_over: dict[str, datetime] = {}
    """For each agent that has moved here, when its former host was last heard."""
    witnesses: tuple[str, ...] = ()
    """The routers and devices that have answered this host."""
    offline: bool = False
    """True while another host is unheard, and neither the router nor a device answers."""
    current: dict[str, Meeting] = {}
    """The hosts of which this node has everything that they wrote while they were apart."""
    catching_up: tuple[str, ...] = ()
    """The hosts that are heard, but not yet current."""
    started: datetime | None = None
    """When this node started."""
    emptied: datetime | None = None
    """When a host last started with an empty store. What only that host knew before is lost."""

    def value(self) -> dict[str, Any]:
        """Return the value of the entry."""
        current = {host: msgspec.structs.asdict(meeting) for host, meeting in self.current.items()}
        return msgspec.structs.asdict(self) | {"current": current}

    @classmethod
    def from_value(cls, value: Any) -> Self | None:
        """Parse the value of an entry. Return None for anything else."""
        try:
            return msgspec.convert(value, cls)
        except msgspec.ValidationError:
            return None

    def active_host(self, author: str) -> str:
        """Return the host on which the roaming agent behind an author is active, or an empty text."""
        return self.active.get(agent_of(author), "") if self.active else ""


def run_of(write: Dot) -> str:
    """Name the run of the node that has taken a write. It changes with each start of that node."""
    return durable_twin(write.inc)


def agent_of(author: str) -> str:
    """Return the agent in an author such as ``rules/house.door [wish]``, or an empty text."""
    found = _AGENT_OF_AUTHOR.match(author)
    return found[0] if found else ""


def echo_author(agent: str, tick: int) -> str:
    """Return the author for an event that repeats a write which the rules may have missed."""
    return f"{agent} [echo {tick}]"


def echoed_tick(author: str) -> int | None:
    """Return the tick of the write that an event repeats, or None if the event is not an echo."""
    found = _ECHO.search(author)
    return int(found[1]) if found else None
