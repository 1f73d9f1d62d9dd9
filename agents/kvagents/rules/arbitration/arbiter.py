"""Computes which rules prevail at one device. Pure.

Two bids *conflict* if both are for the same part, or if one undoes the other, as "off" does with "60 %". There are
three sorts of bid:

* A *standing* bid is that of an active state rule, one with ``while`` or ``during``. It holds back weaker bids for as
  long as the rule is active.
* A *borrowing* bid is that of a rule that has yet to ``restore`` the value.
* A *single* bid is any other, and acts once: an ``else``, or a step of a rule with ``when`` or ``at``.

Standing and single bids are settled as if there were no borrowing bids. Their result is the *base value*. A borrowing
bid *covers* the base value, until ``restore`` gives that value back. For example, a window rule borrows the setpoint::

    event                   base value          at the device
    the window opens        21                  8
    the night begins        17                  8
    the window closes       17                  17

An :class:`Arbiter` is a view of the rules' present states, and keeps nothing of its own. ``Running.precedence`` ranks
standing and borrowing bids.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from datetime import datetime
from typing import Any, Final

from kvagents.framework.planning.profiles import MAIN
from kvagents.rules.arbitration.bids import Bid
from kvagents.rules.parsing.rule import Write


class Arbiter:
    """The order among the `bids` for one device. A paused rule keeps its place, but does not move up."""

    def __init__(self, bids: Sequence[Bid], now: datetime) -> None:
        self.bids: Final = [bid for bid in bids if not (bid.want.is_waiting and bid.is_paused(now))]
        self._now: Final = now
        self.standing_bids: Final = _strongest([bid for bid in self.bids if bid.is_standing], _precedence, _excludes)
        self.borrowing_bids: Final = _strongest([bid for bid in self.bids if bid.is_borrowing], _precedence, _excludes)

    def blocker(self, bid: Bid) -> Bid | None:
        """Return the standing or borrowing bid that holds a bid back."""
        if bid in self.standing_bids:
            return None
        for standing in self.standing_bids:
            if _excludes(standing, bid) and _outranks(standing, bid):
                return standing
        if bid.is_borrowing and bid not in self.borrowing_bids:
            return next((other for other in self.borrowing_bids if _excludes(other, bid)), None)
        return None

    def cover(self, bid: Bid) -> Bid | None:
        """Return the borrowing bid that keeps a bid's value from the device until ``restore``."""
        for borrower in self.borrowing_bids:
            if borrower.running is bid.running or bid.is_borrowing:
                continue
            is_borrowed = borrower.running.has_borrowed(bid.write.path) or _excludes(borrower, bid)
            gives_way = bid.want.is_restored or _leaves_the_device(bid) or bid.rule.priority <= borrower.rule.priority
            if is_borrowed and gives_way:
                return borrower
        return None

    def due(self, ended: Sequence[Bid]) -> list[Bid]:
        """Return the bids whose turn has come: new bids, waiting bids, and the heirs of the `ended` bids."""
        free = [bid for bid in self.bids if self.blocker(bid) is None]
        return [bid for bid in free if bid.want.is_waiting or self._inherits(bid, ended)]

    def _inherits(self, bid: Bid, ended: Sequence[Bid]) -> bool:
        if not bid.is_lasting:
            return False
        for gone in ended:
            gives_back = any(other.running is gone.running and other.want.is_restored for other in self.bids)
            if gone.conflicts_with(bid) and (bid.is_borrowing or not gives_back):
                return True
        return False

    def in_force(self, decided_at: datetime | None) -> list[Bid]:
        """Return the bids that say what the rules want now. `decided_at` is when a person last took or left the device.

        A standing bid that another rule's command has replaced counts again once a person has replaced that command.
        """
        candidates = []
        for bid in self.bids:
            want = bid.want
            if want.is_waiting or want.postponed is not None or self.cover(bid) is not None:
                continue
            if _predates_pause(bid, self._now):
                continue
            if want.replaced is not None and (decided_at is None or decided_at < want.replaced):
                continue
            if want.is_wish or bid.is_borrowing:
                candidates.append(bid)
        return _strongest(candidates, lambda bid: bid.want.time, _are_rivals)


def winners(due: Sequence[Bid]) -> list[Bid]:
    """Choose among bids that are due together. A bid that `can_wait` goes first, and then the newest."""
    borrowing_bids = [bid for bid in due if bid.is_borrowing]
    others = [bid for bid in due if bid not in borrowing_bids]
    chosen = _strongest(others, lambda bid: (bid.can_wait, bid.want.time), _are_rivals)
    return [*borrowing_bids, *(bid for bid in others if bid in chosen)]


def _strongest(bids: list[Bid], strength: Callable[[Bid], Any], beats: Callable[[Bid, Bid], bool]) -> list[Bid]:
    """Return the bids that no stronger one beats."""
    if len(bids) < 2:
        return bids
    chosen: list[Bid] = []
    for bid in sorted(bids, key=strength, reverse=True):
        if not any(beats(stronger, bid) for stronger in chosen):
            chosen.append(bid)
    return chosen


def _predates_pause(bid: Bid, now: datetime) -> bool:
    """Return True for a wish of a paused rule, except for the undoing of a run that the pause has cancelled."""
    rule = bid.rule
    if rule.paused_until is None or rule.paused_until <= now:
        return False
    return rule.written is None or bid.want.time < rule.written


def _precedence(bid: Bid) -> tuple[Any, ...]:
    return bid.running.precedence(bid.write.path)


def _are_rivals(bid: Bid, other: Bid) -> bool:
    return bid.running is not other.running and bid.conflicts_with(other)


def _excludes(stronger: Bid, bid: Bid) -> bool:
    """Return True if a lasting bid leaves no room for another. A colour does not keep a lamp from going off."""
    profile = stronger.write.profile
    is_colour = bool(stronger.power) and profile.name != MAIN and not profile.surely_switches
    if is_colour and stronger.write.path != bid.write.path:
        return False
    return _are_rivals(stronger, bid)


def _outranks(standing: Bid, bid: Bid) -> bool:
    if bid.is_standing:
        return True
    if bid.is_borrowing or (bid.want.is_restored and not bid.rule.is_safety):
        return standing.rule.priority > bid.rule.priority
    if bid.is_else:
        return _leaves_the_device(bid) or standing.rule.priority >= bid.rule.priority
    return standing.rule.priority > bid.rule.priority


def _leaves_the_device(bid: Bid) -> bool:
    """Return True for the ``else`` of a rule that has had the device. Whatever its rank, any active rule goes first."""
    if not bid.is_else:
        return False
    writes = (act for step in bid.rule.do for act in step.acts if isinstance(act, Write))
    return bid.rule.is_safety or any(write.device == bid.write.device for write in writes)
