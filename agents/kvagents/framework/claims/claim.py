"""Elects the active instance of an agent through a claim in the tree. Pure; ``keeper`` does the I/O.

A claim is an entry that its holder renews every third of its lease. Another instance stands by and takes over
when the claim is released, when the holder's process is known to be dead, or when it was not renewed for a whole
lease (timed by the standby's own clock from the last renewal it saw, so clocks need not agree). All writes are
compare-and-set.

Each new holder gets a *fencing token* greater than all earlier ones. A device may reject commands with a lower token.

For example, A holds a lease of 30 s with token 7, and renews it at 10 s and 20 s. Then its machine dies. B has seen the
last renewal, so at 50 s it writes its own claim with token 8. When A returns, it reads that claim and stands by.

A claim that crosses a metered link is renewed *on request*. It has a long lease, and its holder only reads it instead
of renewing it. An instance that wants it asks for a renewal, and takes over if none comes within the usual lease. So a
takeover is as quick as elsewhere, and only a claim that two instances want causes traffic.

Between hosts, the election comes first (see ``membership``): only the elected instance competes, and it overrules
the agent's claims from other hosts. Claims alone decide between agents of different names, and without an election.

During a partition both sides can claim the same bus, because compare-and-set is atomic on one node only. Each bus
declares how to handle that:

* ``safe``: two holders do no harm (both read a sensor). A holder continues while its node is unreachable.
* ``unsafe``: a holder stops if it cannot renew for a whole lease (its node is unreachable or, with ack level
  ``peer:N``, isolated). Holders can still overlap while neither side has noticed the partition.

When the partition heals, the claims become siblings. The greater token wins, and the greater session breaks a tie. The
loser stops as soon as it is notified, or at the latest at its next renewal. See :attr:`Terms.stop_within_s`.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterable
from contextlib import suppress
from dataclasses import dataclass, field, replace
from datetime import datetime
from typing import Annotated, Any, Final, Literal, NamedTuple, Self

import msgspec

WRITE_TIMEOUT_S: Final = 5.0
CONTENDED_S: Final = 0.1
"""The minimum pause between two tries at a contended claim, so that it does not load the node."""
METERED_RENEW_S: Final = 600.0
"""The interval of renewals that no one has requested. After a request, the usual interval applies for this long."""

TwoHolders = Literal["safe", "unsafe"]


@dataclass(frozen=True, slots=True)
class Terms:
    """The terms of a claim: the lease time, whether two holders are safe, and the ack level of renewals."""

    lease_s: float = 30.0
    two_holders: TwoHolders = "safe"
    ack: str = "disk"

    @property
    def renew_s(self) -> float:
        """How often the holder renews its claim."""
        return self.lease_s / 3

    @property
    def stop_within_s(self) -> float:
        """The maximum time for the losing holder to stop after a partition heals."""
        return self.renew_s + WRITE_TIMEOUT_S


class FolderId(NamedTuple):
    """Identifies a folder within one boot, whatever its path in a container."""

    device: int
    inode: int


class LockId(msgspec.Struct, frozen=True):
    """Names the lock of a holder's process: see ``life_lock``. The first of the `folders` is its data folder."""

    boot: str
    byte: Annotated[int, msgspec.Meta(ge=0, lt=1 << 62)]
    folders: tuple[FolderId, ...]

    def value(self) -> dict[str, Any]:
        """The lock as a part of a claim's value."""
        return {"boot": self.boot, "byte": self.byte, "folders": [list(folder) for folder in self.folders]}


@dataclass(frozen=True, slots=True)
class Claim:
    """A stored claim. `session` identifies one run of an agent, `beat` counts renewals, `renewed` is informational."""

    holder: str
    session: str
    token: int
    renewed: datetime
    lease_s: float
    beat: int = 0
    host: str = ""
    pid: int = 0
    released: bool = False
    node: str = field(default="", compare=False)
    """The node at which it was written. This is not part of the value."""
    on_request_s: float | None = None
    """For a claim that is renewed on request, the time within which its holder does so."""
    lock: LockId | None = None
    """None in the claims of earlier releases."""

    def value(self) -> dict[str, Any]:
        """The claim as the value of an entry."""
        return {
            "holder": self.holder,
            "session": self.session,
            "token": self.token,
            "renewed": self.renewed,
            "beat": self.beat,
            "lease": self.lease_s,
            "host": self.host,
            "pid": self.pid,
            "released": self.released,
            **({} if self.on_request_s is None else {"on_request": self.on_request_s}),
            **({} if self.lock is None else {"lock": self.lock.value()}),
        }

    @classmethod
    def from_value(cls, value: Any, node: str = "") -> Self | None:
        """Parse the output of :meth:`value`. Return None for anything else."""
        if not isinstance(value, dict) or not isinstance(value.get("lease"), (int, float)):
            return None
        if not all(isinstance(value.get(key), kind) for key, kind in _FIELDS.items()):
            return None
        fields = {key: value[key] for key in _FIELDS}
        if isinstance(value.get("on_request"), (int, float)):
            fields["on_request_s"] = float(value["on_request"])
        if "lock" in value:
            with suppress(msgspec.ValidationError):  # the lease alone decides then
                fields["lock"] = msgspec.convert(value["lock"], LockId)
        return cls(**fields, lease_s=float(value["lease"]), released=bool(value.get("released")), node=node)

    @property
    def rank(self) -> tuple[bool, int, str]:
        """The sort key among sibling claims; the highest wins."""
        return not self.released, self.token, self.session


_FIELDS: Final = {
    "holder": str,
    "session": str,
    "token": int,
    "renewed": datetime,
    "beat": int,
    "host": str,
    "pid": int,
}


class Claimant:
    """The state machine of a session competing for a bus.

    From the claims in the tree, it decides what to write and whether the session may drive.

    `now` is in monotonic seconds. `is_dead` returns whether a claim's process is known to be dead.
    """

    def __init__(self, mine: Claim, terms: Terms, is_dead: Callable[[Claim], bool] = lambda claim: False) -> None:
        self._mine = mine
        self._terms = terms
        self._is_dead = is_dead
        self._winner: Claim | None = None
        self._seen_at = 0.0
        self._renewed_at: float | None = None
        self._written_at = -math.inf
        self._requested_at = math.inf
        """When this session first asked for a renewal of the winning claim."""
        self._contested_at = -math.inf
        """When another session last wanted this one's claim."""
        self.is_metered = False
        self._highest_token = 0
        self.predecessor: str | None = None
        """The session that held the claim before this one took it."""

    @property
    def holder(self) -> Claim | None:
        """The last known winning claim, or None if the bus is free."""
        return self._winner if self._winner is not None and not self._winner.released else None

    @property
    def token(self) -> int:
        """The fencing token while this session holds the claim."""
        return self._mine.token

    def read(self, claims: Iterable[Claim], now: float, overrules: Callable[[Claim], bool] | None = None) -> None:
        """Process the sibling claims read from the tree. A holder writes over those that it `overrules`.

        Until two leads have heard each other, each overrules the other. So they pause between their writes.
        """
        siblings = list(claims)
        self._highest_token = max([self._highest_token, *(claim.token for claim in siblings)])
        if overrules is not None and self.may_drive(now):
            valid = [claim for claim in siblings if not overrules(claim)]
            if len(valid) < len(siblings):
                siblings = [self._mine, *valid]
                self.contested(now)
        winner = max(siblings, key=lambda claim: claim.rank, default=None)
        if winner != self._winner:
            self._seen_at = now
            self._requested_at = math.inf
        self._winner = winner
        if self._is_read_enough(now):
            self._renewed_at = now

    def _is_read_enough(self, now: float) -> bool:
        """Return True if finding its claim in the tree spares this session a renewal."""
        if not self.may_drive(now) or self._mine.on_request_s is None:
            return False
        return self._renews_on_request(now) and now < self._written_at + METERED_RENEW_S

    def _renews_on_request(self, now: float) -> bool:
        needs_peers = self._terms.ack != "disk"
        return self.is_metered and not needs_peers and now >= self._contested_at + METERED_RENEW_S

    def contested(self, now: float) -> None:
        """Record that another session wants the claim, so that it is renewed soon."""
        self._contested_at = now
        self._renew_by(max(now, self._written_at + CONTENDED_S))

    @property
    def has_to_request(self) -> bool:
        """True if another session holds the claim, and shows that it is alive only when it is asked."""
        holder = self.holder
        return holder is not None and holder.session != self._mine.session and holder.on_request_s is not None

    def requested(self, now: float) -> None:
        """Record that this session has asked the holder for a renewal."""
        self._requested_at = min(self._requested_at, now)

    def _expires_at(self, holder: Claim) -> float:
        lease_end = self._seen_at + holder.lease_s
        return lease_end if holder.on_request_s is None else min(lease_end, self._requested_at + holder.on_request_s)

    def _renew_by(self, deadline: float) -> None:
        """Bring the next renewal forward, by backdating the last one."""
        if self._renewed_at is not None:
            self._renewed_at = min(self._renewed_at, deadline - self._terms.renew_s)

    def may_drive(self, now: float) -> bool:
        """Return True if this session drives the bus now."""
        if self._renewed_at is None or self.holder is None or self.holder.session != self._mine.session:
            return False
        return now < self.drives_until()

    def drives_until(self) -> float:
        """Return when :meth:`may_drive` expires unless the claim is renewed; infinity if never."""
        if self._renewed_at is None or self._terms.two_holders == "safe":
            return math.inf
        return self._renewed_at + self._terms.lease_s

    def to_write(self, now: float, wall: datetime) -> Claim | None:
        """The claim to write now, if any: a renewal, or a new one where the bus is free."""
        holder = self.holder
        if holder is not None and holder.session == self._mine.session:
            is_due = self._renewed_at is None or now >= self._renewed_at + self._terms.renew_s
            if not is_due:
                return None
            # Use the stored token: the first write may have succeeded without `wrote` being called.
            return replace(self._with_lease(now), token=holder.token, renewed=wall, beat=self._mine.beat + 1)
        if holder is not None and now < self._expires_at(holder) and not self._is_dead(holder):
            return None
        return replace(self._with_lease(now), token=self._highest_token + 1, renewed=wall)

    def _with_lease(self, now: float) -> Claim:
        if self._renews_on_request(now):
            return replace(self._mine, lease_s=3 * METERED_RENEW_S, on_request_s=self._terms.lease_s)
        return replace(self._mine, lease_s=self._terms.lease_s, on_request_s=None)

    def wrote(self, claim: Claim, now: float) -> None:
        """Record that the claim was acknowledged as the terms require. `now` is when the write began."""
        if self._winner is not None and self._winner.session != claim.session:
            self.predecessor = self._winner.session
        self._mine = claim
        self._winner = claim
        self._seen_at = now
        self._renewed_at = now
        self._written_at = now
        self._highest_token = max(self._highest_token, claim.token)

    def released(self, wall: datetime) -> Claim | None:
        """Return the claim to write on a clean shutdown, or None if this session holds none."""
        holder = self.holder
        if holder is None or holder.session != self._mine.session:
            return None
        return replace(self._mine, renewed=wall, released=True)

    def next_look(self, now: float) -> float:
        """Return the deadline for the next check."""
        holder = self.holder
        if holder is None:
            return now
        if holder.session != self._mine.session:
            return min(self._expires_at(holder), now + self._terms.renew_s)
        return now if self._renewed_at is None else self._renewed_at + self._terms.renew_s
