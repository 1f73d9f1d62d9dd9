"""Dial targets and retry back-off. Time and randomness are arguments.

The delay grows with the length of the outage. A node therefore reconnects soon after the network returns, in proportion
to how long it was down, and dials a permanently absent peer less and less often.
"""

from __future__ import annotations

import re
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import Final

import anyio

from kvnode.data.system.backoff import backoff_s
from kvnode.transport.address import Address
from kvnode.transport.connection import DialFailed

MOST_TOLD: Final = 16
"""The maximum number of distinct failure reasons that are logged for one outage."""
RARE_GROWTH: Final = 8
"""The factor by which each pause of :meth:`Backoff.rarely` exceeds the last."""
_DIGITS: Final = re.compile(r"\d+")


class NotAMember(DialFailed):
    """A program has answered at the address, but has not proved to be another node of this cluster."""


@dataclass(frozen=True, slots=True)
class DialLimits:
    """Delays and timeouts for dialling, in seconds."""

    first_s: float = 0.2
    """The delay after the first failure. It doubles with each short-lived link."""
    share: float = 0.05
    """The delay grows to this fraction of the outage so far."""
    most_s: float = 30.0
    answer_least_s: float = 1.5
    answer_most_s: float = 10.0
    answer_share: float = 0.25
    """The connect timeout as a fraction of the outage so far, clamped to the two limits above. The kernel retransmits
    after 1, 3 and 7 s, so a fresh attempt notices a restored network sooner than an old one.
    """
    stable_s: float = 10.0
    """A link that lasts this long is stable. Losing it resets the back-off and triggers an immediate redial."""
    unfit_s: float = 60.0
    """The delay after a rejection that redialling will not change, such as reaching another cluster or this node."""
    yield_s: float = 0.1
    """Both ends redial a lost link. To avoid duplicates, the node with the greater name waits up to this long."""
    seeds_first_s: float = 0.25
    """At a start, the lead that configured peers have over the other members. It spares most duplicate links."""
    learn_first_s: float = 15.0
    """The delay before dialling a newly discovered address. Configured peers get to dial first, so that the topology
    follows the configuration where possible.
    """
    learn_again_s: float = 60.0
    """The same delay after losing a link that was made by another route, and for a node on this machine."""
    serial_s: float = 0.5
    """The longest pause on a serial line, where the two ends meet only while both are dialling."""
    urgent_s: float = 2.0
    """The longest pause for a host that shares agents with this one. A new card there listens for these attempts."""
    look_s: float = 2.0
    """The interval for checking whether a node is still reachable through others."""
    rare_s: float = 6 * 3600.0
    """The longest pause for a member that has never answered; see :meth:`Backoff.rarely`."""
    search_after_s: float = 5.0
    """How long a member is missing before the search begins. This is also the least pause between two rounds."""
    search_most_s: float = 60.0
    """The longest pause between two rounds of the search."""
    hint_answer_s: float = 4.0
    """The connect timeout for a hint, which includes the lookup of a name."""


class Backoff:
    """Retry delays, jittered and reset by a stable link. `random` returns 0 <= x < 1; `now_s` is monotonic."""

    def __init__(self, random: Callable[[], float], limits: DialLimits | None = None) -> None:
        self._random: Final = random
        self._limits: Final = limits or DialLimits()
        self._since: float | None = None
        self._flaps = 0
        self._rare_s = self._limits.look_s

    def reset(self) -> None:
        """Forget past failures."""
        self._since = None
        self._flaps = 0

    def answer_within(self, now_s: float) -> float:
        """Return the connect timeout in seconds."""
        limits = self._limits
        return min(max(limits.answer_least_s, self._away_s(now_s) * limits.answer_share), limits.answer_most_s)

    def failed(self, now_s: float) -> float:
        """Return the seconds to wait after a failed attempt or short-lived link: 50 to 100% of the nominal delay."""
        limits, away_s = self._limits, self._away_s(now_s)
        step = max(backoff_s(self._flaps, limits.first_s, limits.most_s), min(away_s * limits.share, limits.most_s))
        return step * (0.5 + self._random() / 2)

    def lost(self, up_for_s: float, now_s: float, *, yielding: bool) -> float:
        """Return the seconds to wait after losing a link that was up for `up_for_s`.

        With `yielding`, the other end dials first.
        """
        if up_for_s < self._limits.stable_s:
            self._flaps += 1
            return self.failed(now_s)
        self.reset()
        return self._limits.yield_s * self._random() if yielding else 0.0

    def _away_s(self, now_s: float) -> float:
        """Return the time spent without a good link."""
        if self._since is None:
            self._since = now_s
        return now_s - self._since

    def rarely(self) -> float:
        """Return the seconds to wait for a peer that probably cannot be dialled. No reset shortens this pause."""
        self._rare_s = min(self._rare_s * RARE_GROWTH, self._limits.rare_s)
        return self._rare_s * (0.5 + self._random() / 2)

    def unfit(self) -> float:
        """Return the seconds to wait after a rejection that redialling will not change."""
        return self._limits.unfit_s * (0.5 + self._random() / 2)


@dataclass(slots=True, eq=False)
class Target:
    """A peer to dial: a seed (one address, name learned later) or a discovered node (name and addresses).

    `state` and `error` are for display; `nudge` ends a pause.
    """

    addresses: tuple[Address, ...]
    backoff: Backoff
    name: str = ""
    learned: bool = False
    state: str = "waiting"
    error: str = ""
    is_tried: bool = False
    """True once an attempt has ended."""
    told: set[str] = field(default_factory=set)
    """The failure reasons that have been logged since the last link."""
    nudge: anyio.Event = field(default_factory=anyio.Event)
    scope: anyio.CancelScope = field(default_factory=anyio.CancelScope)
    patience: anyio.CancelScope | None = None
    """The time limit of the attempt that is waiting for an answer."""
    has_answered: bool = False
    """True once an attempt has led to a link."""
    is_hint: bool = False
    """True if the addresses are not from the member's record. In a secured cluster, the link must then be encrypted."""

    @property
    def is_local(self) -> bool:
        """True for a discovered node on this machine."""
        return self.learned and all(address.is_loopback for address in self.addresses)

    @property
    def is_serial(self) -> bool:
        """True for the other end of a serial line."""
        return self.addresses[0].kind == "serial"

    @property
    def text(self) -> str:
        """The addresses, formatted for display."""
        return ", ".join(map(str, self.addresses))

    def is_news(self, why: str) -> bool:
        """Return whether this reason has not been logged since the last link, ignoring times and ports in it."""
        why = _DIGITS.sub("", why)
        if why in self.told or len(self.told) >= MOST_TOLD:
            return False
        self.told.add(why)
        return True

    def wake(self) -> None:
        """End the pause, if there is one."""
        self.nudge.set()
        self.nudge = anyio.Event()
