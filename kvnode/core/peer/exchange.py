"""The exchange of digests on one link (R9). ``digests`` has the protocol."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from enum import Enum, auto

import msgspec

from kvnode.core import coverage
from kvnode.core.messages import AckState, Digest, Process
from kvnode.core.ticks import Incarnation, Known, Ticks


class Owed(Enum):
    """The digest that the peer is waiting for."""

    NOTHING = auto()
    FIRST_DIGEST = auto()
    """The peer has dialled, and gets our digest when its own has arrived."""
    DIFFERENCES = auto()
    """The peer could not resolve our digest. It gets the exact differences once we have resolved its own."""


@dataclass(slots=True)
class DigestExchange:
    """Our last digest, and the work of resolving the peer's."""

    announced: Known
    """Our *known* as of our hello or last digest."""
    owed: Owed = Owed.NOTHING
    """Invariant: NOTHING while there is an estimate, and never FIRST_DIGEST on the side that has dialled."""
    is_peer_fed: bool = False
    """True if the peer's digest said that it is catching up from another node."""
    resolving: Known | None = None
    """The incomplete estimate, while buckets of the peer's digest are outstanding.

    Invariant: None while there is an estimate.
    """
    asks: int = 0
    """The number of unanswered bucket requests."""
    late_answers: int = 0
    """The number of those requests that concern an outdated digest.

    Invariant: 0 <= late_answers <= asks.
    """
    early_acks: list[AckState] = field(default_factory=list)
    """Acknowledgements that came before the digest they refer to was resolved.

    Invariant: empty while there is an estimate.
    """

    def await_digest(self) -> None:
        """Let the peer send the first digest."""
        self.owed = Owed.FIRST_DIGEST

    def announce(self, known: Known) -> None:
        """Note the *known* of a digest that is being sent."""
        self.announced = known

    def received(self, digest: Digest) -> None:
        """Start over with a new digest from the peer."""
        self.late_answers = self.asks
        # Acknowledgements relative to the previous digest would claim too much if applied to this one.
        self.early_acks = [state for state in self.early_acks if not state.as_digest]
        self.is_peer_fed = digest.hold
        if digest.lost:
            self.owed = Owed.DIFFERENCES

    def begin_resolving(self) -> None:
        """Note that the peer's digest does not suffice. The caller sends our first one now, if that is owed."""
        self.resolving = Known()
        if self.owed is Owed.FIRST_DIGEST:
            self.owed = Owed.NOTHING

    def asked(self) -> None:
        """Count a request for buckets."""
        self.asks += 1

    def answered(self) -> bool:
        """Count a reply and return whether it concerns the peer's last digest. Replies arrive in request order."""
        if not self.asks:
            return False
        self.asks -= 1
        if self.late_answers:
            coverage.hit("digest-overtaken")
            self.late_answers -= 1
            return False
        return self.resolving is not None

    def add_buckets(self, ticks: dict[Incarnation, Ticks]) -> Known:
        """Add to the incomplete estimate, and return it."""
        assert self.resolving is not None
        self.resolving.union_all(ticks)
        return self.resolving

    def resolved(self) -> bool:
        """End the work on the peer's digest. Return True if the caller must answer with ours."""
        is_owed = self.owed is not Owed.NOTHING
        self.resolving = None
        self.owed = Owed.NOTHING
        return is_owed

    def keep_acks(self, states: Sequence[AckState], most: int) -> None:
        """Keep acknowledgements until the digest is resolved. Raises ValueError if that makes more than `most`."""
        if len(self.early_acks) + len(states) > most:
            raise ValueError("too many acknowledgements before the digest")
        self.early_acks += states

    def amend_links(self, peer: Process, amended: Callable[[tuple[Process, ...]], tuple[Process, ...]]) -> None:
        """Apply a change of the peer's links to its kept acknowledgements, which would bring a lost link back."""
        for index, ack in enumerate(self.early_acks):
            if (ack.name, ack.session) == peer and ack.links is not None:
                self.early_acks[index] = msgspec.structs.replace(ack, links=amended(ack.links))

    def take_acks(self) -> tuple[AckState, ...]:
        """Remove and return the acknowledgements that were kept."""
        states = tuple(self.early_acks)
        self.early_acks = []
        return states
