"""Computes which rules prevail at one device. Pure.

A *bid* is the value that a rule last wanted for one part of the device. Two bids *conflict* if they are for the same
part, or if one undoes the other, as "off" does with "60 %". There are three sorts of bid:

* A *claim* is the bid of an active state rule, one with ``while`` or ``during``. It holds back weaker bids for as long
  as the rule is active.
* An *override* is the bid of a rule that has yet to ``restore`` the value.
* A *single* bid is any other. It acts once: an ``else``, or a step of a rule with ``when`` or ``at``.

Claims and single bids are settled as if there were no overrides. An override then *covers* the result, which becomes the value
that ``restore`` gives back. For example, with a window rule that borrows the setpoint::

    event                   below the override      at the device
    the window opens        21                  8
    the night begins        17                  8
    the window closes       17                  17

An :class:`Arbiter` is a view of the rules' present states, and keeps nothing of its own. ``Running.precedence`` ranks
claims and overrides. ``Want.held`` means that a bid waits for its turn, and is unrelated to hand holds and safety holds.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from datetime import datetime
from typing import Any, Final

from kvagents.framework.planning.habits import MAIN
from kvagents.rules.model.running import Running
from kvagents.rules.model.state import Want
from kvagents.rules.parsing.rule import Rule, Write


@dataclass(eq=False, slots=True)
class Bid:
    """A rule's value for one part of a device."""

    running: Running
    write: Write
    want: Want

    @property
    def rule(self) -> Rule:
        """The rule that has made it."""
        return self.running.rule

    @property
    def is_override(self) -> bool:
        """True if the rule has yet to restore this value. A safety rule borrows nothing."""
        if self.want.is_restored or self.rule.is_safety:
            return False
        return self.running.overrides(self.write.path)

    @property
    def is_claim(self) -> bool:
        """True for the value of an active state rule, unless that is an override."""
        return self.running.state.active and not self.want.is_restored and not self.is_override

    @property
    def is_lasting(self) -> bool:
        """True for a claim or an override. Any other bid acts once."""
        return self.is_override or (self.running.state.active and not self.want.is_restored)

    @property
    def is_else(self) -> bool:
        """True for the value that a state rule has set at its end."""
        return self.rule.is_state and not self.running.state.active

    @property
    def is_mid_run(self) -> bool:
        """True if a later step of the same run will set the device again."""
        later = (act for step in self.running.run.steps for act in step.acts if isinstance(act, Write))
        return any(write.device == self.write.device for write in later)

    @property
    def can_wait(self) -> bool:
        """True if the value is still wanted after it has been held back for long."""
        return self.is_lasting or self.want.is_scheduled or self.is_mid_run

    @property
    def needs_cause(self) -> bool:
        """True if the value may be sent only at the moment at which its rule asks for it."""
        return self.write.needs_cause(self.want.value)

    @property
    def power(self) -> bool | None:
        """True if the value switches the device on, False if off, and None if neither. Within a rule, off wins."""
        power = self.write.habits.power(self.want.value)
        if not power:
            return power
        for write in self.rule.devices.get(self.write.device, ()):
            want = self.running.state.wants.get(write.path)
            is_same_step = want is not None and want.time == self.want.time
            if want and is_same_step and write.habits.power(want.value) is False:
                return False
        return power

    def is_paused(self, now: datetime) -> bool:
        """Return True if its rule may not act. One that is just being suspended still undoes what it has begun."""
        return self.want.time != now and self.running.suspended_until(now) is not None

    def conflicts_with(self, other: Bid) -> bool:
        """Return True if the device cannot have both values."""
        if self.write.path == other.write.path:
            return True
        if {self.write.habits.kind, other.write.habits.kind} == {"cover", "move"}:
            return True
        return {self.power, other.power} == {True, False}

    def agrees_with(self, other: Bid) -> bool:
        """Return True for the same value at the same part."""
        return self.write.path == other.write.path and self.want.value == other.want.value

    def update(self, **changes: Any) -> None:
        """Change the bid in its rule's state."""
        self.want = replace(self.want, **changes)
        self.running.state.wants[self.write.path] = self.want

    def drop(self) -> None:
        """Remove the bid from its rule's state."""
        self.running.state.wants.pop(self.write.path, None)


class Arbiter:
    """The order among the `bids` for one device. A paused rule keeps its place, but does not move up."""

    def __init__(self, bids: Sequence[Bid], now: datetime) -> None:
        self.bids: Final = [bid for bid in bids if not (bid.want.is_waiting and bid.is_paused(now))]
        self._now: Final = now
        self.claims: Final = _strongest([bid for bid in self.bids if bid.is_claim], _precedence, _excludes)
        self.overrides: Final = _strongest([bid for bid in self.bids if bid.is_override], _precedence, _excludes)

    def blocker(self, bid: Bid) -> Bid | None:
        """Return the claim or override that holds a bid back."""
        if bid in self.claims:
            return None
        for claim in self.claims:
            if _excludes(claim, bid) and _outranks(claim, bid):
                return claim
        if bid.is_override and bid not in self.overrides:
            return next((override for override in self.overrides if _excludes(override, bid)), None)
        return None

    def cover(self, bid: Bid) -> Bid | None:
        """Return the override that keeps a bid's value from the device until it is restored."""
        for override in self.overrides:
            if override.running is bid.running or bid.is_override:
                continue
            is_override = override.running.overrides(bid.write.path) or _excludes(override, bid)
            gives_way = bid.want.is_restored or _leaves_the_device(bid) or bid.rule.priority <= override.rule.priority
            if is_override and gives_way:
                return override
        return None

    def due(self, ended: Sequence[Bid]) -> list[Bid]:
        """Return the bids whose turn has come: new ones, those that had to wait, and the heirs of `ended` ones."""
        free = [bid for bid in self.bids if self.blocker(bid) is None]
        return [bid for bid in free if bid.want.is_waiting or self._inherits(bid, ended)]

    def _inherits(self, bid: Bid, ended: Sequence[Bid]) -> bool:
        if not bid.is_lasting:
            return False
        for gone in ended:
            gives_back = any(other.running is gone.running and other.want.is_restored for other in self.bids)
            if gone.conflicts_with(bid) and (bid.is_override or not gives_back):
                return True
        return False

    def in_force(self, decided_at: datetime | None) -> list[Bid]:
        """Return the bids that say what the rules want now. `decided_at` is when a person last took or left the device.

        A claim that another rule's command has replaced counts again once a person has replaced that command.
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
            if want.is_wish or bid.is_override:
                candidates.append(bid)
        return _strongest(candidates, lambda bid: bid.want.time, _are_rivals)


def winners(due: Sequence[Bid]) -> list[Bid]:
    """Choose among bids that are due together. One that `can_wait` goes first, and then the newest."""
    overrides = [bid for bid in due if bid.is_override]
    others = [bid for bid in due if bid not in overrides]
    chosen = _strongest(others, lambda bid: (bid.can_wait, bid.want.time), _are_rivals)
    return [*overrides, *(bid for bid in others if bid in chosen)]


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
    """Return True for a wish of a paused rule, unless it undoes a run that the pause has cancelled."""
    rule = bid.rule
    if rule.paused_until is None or rule.paused_until <= now:
        return False
    return rule.written is None or bid.want.time < rule.written


def _precedence(bid: Bid) -> tuple[Any, ...]:
    return bid.running.precedence(bid.write.path)


def _are_rivals(bid: Bid, other: Bid) -> bool:
    return bid.running is not other.running and bid.conflicts_with(other)


def _excludes(stronger: Bid, bid: Bid) -> bool:
    """Return True if a claim or override leaves no room for a bid. A colour does not keep a lamp from going off."""
    habits = stronger.write.habits
    is_colour = bool(stronger.power) and habits.name != MAIN and not habits.surely_switches
    if is_colour and stronger.write.path != bid.write.path:
        return False
    return _are_rivals(stronger, bid)


def _outranks(claim: Bid, bid: Bid) -> bool:
    if bid.is_claim:
        return True
    if bid.is_override or (bid.want.is_restored and not bid.rule.is_safety):
        return claim.rule.priority > bid.rule.priority
    if bid.is_else:
        return _leaves_the_device(bid) or claim.rule.priority >= bid.rule.priority
    return claim.rule.priority > bid.rule.priority


def _leaves_the_device(bid: Bid) -> bool:
    """Return True for the ``else`` of a rule that has had the device. Whatever its rank, any active rule goes first."""
    if not bid.is_else:
        return False
    writes = (act for step in bid.rule.do for act in step.acts if isinstance(act, Write))
    return bid.rule.is_safety or any(write.device == bid.write.device for write in writes)
