"""Keeps the results of one host's probes: which witnesses answer, and whether its link loses packets. Pure.

A witness is *failing* if its last probe had no answer, *returning* for :data:`RETURN_S` after it answers again, and
otherwise *steady*. Only a steady one justifies a takeover. For example, a switch reboots, and a standby loses both the
lead and the router. The router answers again at 40 s, but counts only from 45 s, by when the lead has reconnected.

Times are in seconds of a steady clock.
"""

from __future__ import annotations

import math
from collections import Counter, deque
from collections.abc import Iterable, Sequence, Set
from dataclasses import dataclass
from typing import Final

RETURN_S: Final = 5.0
"""The time that hosts get to link, after a start or the return of a witness."""
LOST_AFTER: Final = 2
"""A device is lost once this many probes in a row have failed."""
BURST: Final = 5
"""The loss of packets is measured by sending this many at once. An outage loses all or none of them."""
BURSTS_KEPT: Final = 6
LOSSY_FROM: Final = 4
"""A link is lossy from this many lost packets in the bursts that are kept, and until those have lost none."""


@dataclass(slots=True)
class _Witness:
    answered_at: float = -math.inf
    back_at: float | None = -math.inf
    """The start of its present run of answers, or None if its last probe has failed."""
    unlisted_since: float | None = None
    """Since when neither a route nor an agent has named it, although all other hosts were heard."""

    @property
    def is_failing(self) -> bool:
        return self.back_at is None

    def is_returning(self, now: float) -> bool:
        return self.back_at is not None and now < self.back_at + RETURN_S

    def is_steady(self, now: float) -> bool:
        return self.back_at is not None and now >= self.back_at + RETURN_S


class Reachability:
    """The witnesses that have ever answered. `known` are those from earlier runs."""

    def __init__(self, known: Iterable[str] = ()) -> None:
        self._witnesses: Final = {name: _Witness() for name in known}
        self._failures: Final = Counter[str]()
        """The failed probes in a row, also of devices that have never answered."""
        self._losses: Final[deque[int]] = deque(maxlen=BURSTS_KEPT)
        self.lossy_since = math.inf
        self.route_back_at = -math.inf
        """When this host last got a lost route back, as from a DHCP server."""

    # -- input -------------------------------------------------------------------------------------------------

    def to_probe(self, listed: Sequence[str], now: float, *, are_all_heard: bool) -> list[str]:
        """Return the witnesses to probe: those that are `listed` now, and those that may only seem to be gone.

        A DHCP client removes the route when the cable is pulled, so a cut must not make a host forget its router.
        """
        for name, witness in list(self._witnesses.items()):
            if name in listed:
                if witness.unlisted_since is not None and witness.is_failing:
                    self.route_back_at = now
                witness.unlisted_since = None
            elif witness.unlisted_since is None or not are_all_heard:
                witness.unlisted_since = now
            elif now >= witness.unlisted_since + RETURN_S:
                del self._witnesses[name]
        names = list(dict.fromkeys([*listed, *self._witnesses]))
        for name in self._failures.keys() - set(names):
            del self._failures[name]
        return names

    def probed(self, name: str, has_answered: bool, now: float) -> bool:
        """Take the result of a probe. Return True if a witness has come back."""
        if not has_answered:
            self._failures[name] += 1
            if name in self._witnesses:
                self._witnesses[name].back_at = None
            return False
        del self._failures[name]
        witness = self._witnesses.setdefault(name, _Witness())
        witness.answered_at = now
        is_back = witness.is_failing
        if is_back:
            witness.back_at = now
        return is_back

    def measured(self, answers: int, now: float) -> None:
        """Take the number of answers to a burst."""
        if not answers:
            return
        self._losses.append(BURST - answers)
        lossy_bursts = sum(lost > 0 for lost in self._losses)
        if not lossy_bursts:
            self.lossy_since = math.inf
        elif lossy_bursts > 1 and sum(self._losses) >= LOSSY_FROM:
            self.lossy_since = min(self.lossy_since, now)

    # -- results -----------------------------------------------------------------------------------------------

    @property
    def is_lossy(self) -> bool:
        """True while this host's link loses many packets."""
        return self.lossy_since < math.inf

    @property
    def names(self) -> tuple[str, ...]:
        """The witnesses that have ever answered."""
        return tuple(sorted(self._witnesses))

    @property
    def answering(self) -> list[str]:
        """The witnesses whose last probe has not failed."""
        return [name for name, witness in self._witnesses.items() if not witness.is_failing]

    @property
    def is_undecided(self) -> bool:
        """True if a loss has been seen, but too little of it for a verdict."""
        is_failing = any(count < LOST_AFTER for count in self._failures.values())
        return is_failing or (not self.is_lossy and any(self._losses))

    @property
    def has_failures(self) -> bool:
        """True if a witness that has answered before does not now."""
        return not self._failures.keys().isdisjoint(self._witnesses)

    def lost(self, devices: Set[str]) -> frozenset[str]:
        """Return those of the devices that are lost."""
        return frozenset(name for name, count in self._failures.items() if count >= LOST_AFTER and name in devices)

    def has_answered(self, name: str, since: float, now: float) -> bool:
        """Return True if a witness has answered since a time, and has not only just come back."""
        witness = self._witnesses.get(name)
        return witness is not None and witness.is_steady(now) and witness.answered_at >= since

    def any_has_answered(self, since: float, now: float) -> bool:
        """Return True if :meth:`has_answered` holds for any witness."""
        return any(self.has_answered(name, since, now) for name in self._witnesses)

    def are_all_silent(self, names: Iterable[str], now: float) -> bool:
        """Return True if some of the names are witnesses, and none of those is steady."""
        named = [self._witnesses[name] for name in names if name in self._witnesses]
        return bool(named) and not any(witness.is_steady(now) for witness in named)

    def is_any_returning(self, now: float) -> bool:
        """Return True if a witness has only just come back."""
        return any(witness.is_returning(now) for witness in self._witnesses.values())
