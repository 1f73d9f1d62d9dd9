"""Keeps the safety holds in the tree equal to the states of an agent's rules."""

from __future__ import annotations

import math
from collections.abc import Iterable, Mapping
from dataclasses import replace
from itertools import chain
from typing import Any, Final

import anyio

from kvagents.framework.toolbox.partings import defies_fail_safe
from kvagents.rules.engine.engine import Engine
from kvagents.rules.model.status import RuleError
from kvagents.rules.parsing.rule import Rule
from kvagents.rules.runtime.member import Member
from kvagents.rules.runtime.outbox import REST_S
from kvnode.client import ABSENT
from kvnode.core.path import Path
from kvnode.model.holds import HOLDS, SafetyHold

ENFORCED_S: Final = 10.0
"""A hold that no agent has taken up within this time is an error."""
AGAIN_S: Final = 5.0
"""The wait for a write to show in the tree, before it is made again."""


class Safety:
    """Compares the holds that rules want with those that the tree has."""

    def __init__(self, engine: Engine) -> None:
        self._engine: Final = engine
        self._present: Final[dict[str, dict[Path, SafetyHold]]] = {}
        """By holder."""
        self._written: Final[dict[Path, tuple[Any, float]]] = {}
        self._placed_until: dict[Path, float] = {}
        """The earliest release of each hold that has just been placed. A bouncing contact would flood the tree."""
        self._ignored_since: Final[dict[Path, float]] = {}
        self._told_to_stay: Final[dict[Path, float]] = {}
        """When each hold that an edit has taken from its rule was marked."""
        self._renamed: Final[set[Path]] = set()
        """The holds at paths that ``kv rename`` has left."""

    def note_rename(self, old: Path) -> None:
        """Keep the holds below a former path until their drivers have left it, or those would release the devices."""
        self._renamed.update(path for path in chain(*self._present.values()) if path.is_below(HOLDS / old))

    @property
    def awaits_drivers(self) -> bool:
        """True while such a hold is kept."""
        return bool(self._renamed or self._told_to_stay)

    def take(self, path: Path, value: Any) -> None:
        """Note an entry below ``@.holds``."""
        self._written.pop(path, None)
        if (hold := SafetyHold.from_entry(path, value)) is not None:
            self._present.setdefault(hold.holder, {})[path] = hold
        else:
            self._present.get(str(path[-1]), {}).pop(path, None)
            self._renamed.discard(path)
            self._told_to_stay.pop(path, None)

    def writes(self, members: Iterable[Member]) -> dict[Path, dict[Path, Any]]:
        """Return the writes that bring the holds up to date, by rule."""
        now = anyio.current_time()
        self._placed_until = {path: time for path, time in self._placed_until.items() if now < time}
        concerned = [member for member in members if self.has_holds(member.rule)]
        # A rule may have the name under which a renamed one still holds. Then the stronger decides.
        owners: dict[Path, Rule] = {}
        for rule in sorted((member.rule for member in concerned), key=lambda rule: rule.priority):
            owners |= {hold.path: rule for hold in self._engine.holds(rule.path)}
        return {member.rule.path: self._writes_of(member, owners) for member in concerned}

    def next_release_s(self) -> float:
        """Return the time after which :meth:`writes` may release a hold that it has just placed."""
        return max(min(self._placed_until.values(), default=math.inf) - anyio.current_time(), 0.0)

    def has_holds(self, rule: Rule) -> bool:
        """Return True if a rule wants a hold, or the tree has one of it."""
        if rule.is_safety and self._engine.holds(rule.path):
            return True
        return bool(self._present and self._present_of(rule))

    def _present_of(self, rule: Rule) -> dict[Path, SafetyHold]:
        holder = self._engine.state(rule.path).holder
        return self._present.get(rule.author, {}) | self._present.get(holder, {})

    def _writes_of(self, member: Member, owners: Mapping[Path, Rule]) -> dict[Path, Any]:
        rule = member.rule
        wall = member.link.wall()
        if rule.is_on_trial and self._engine.state(rule.path).active:
            return {}  # ending its hold now would let a wish through, just before the trial takes the device
        if rule.is_safety and rule.is_paused(wall):
            return {}  # ``succession`` lifts its holds
        present = self._present_of(rule)
        writes: dict[Path, Any] = dict.fromkeys(present.keys() - owners.keys(), ABSENT)
        for path in list(writes):
            awaits_driver = path in self._renamed and self._engine.is_enforced(present[path])
            awaits_else = self._engine.must_outlast_rule(rule.path, present[path], wall)
            must_stay = awaits_driver or path in self._placed_until
            if must_stay or (awaits_else and member.pending.refusal is None):
                del writes[path]
            elif path not in self._renamed and self._must_learn_to_stay(present[path], rule):
                writes[path] = replace(present[path], then={}, stays=True).entry()
        for wanted in self._engine.holds(rule.path):
            hold = self._engine.announced(rule.path, wanted, wall)
            if owners[hold.path] is rule and not self._is_placed(hold, rule, owners):
                writes[hold.path] = hold.entry()
        now = anyio.current_time()
        for path, value in list(writes.items()):
            before, at = self._written.get(path, (None, -math.inf))
            if before == value and now < at + AGAIN_S:
                del writes[path]
            else:
                self._written[path] = value, now
                if path in owners:
                    self._placed_until[path] = now + REST_S
        return writes

    def _must_learn_to_stay(self, hold: SafetyHold, rule: Rule) -> bool:
        """Return True while an agent would undo a hold that an edit has dropped. One of 1.0.0 never learns."""
        is_dropped = all(write.command != hold.src for write in rule.writes)
        may_end = hold.value is True and not defies_fail_safe(self._engine.facts.describe(hold.src.parent), False)
        if not is_dropped or may_end or not self._engine.would_undo(hold):
            return False
        now = anyio.current_time()
        return now < self._told_to_stay.setdefault(hold.path, now) + AGAIN_S

    def _is_placed(self, hold: SafetyHold, rule: Rule, wanted: Iterable[Path]) -> bool:
        """Return True if the tree has a hold. An edited rank waits for a rival, since a new hold moves a door again."""
        present = self._present.get(hold.holder, {}).get(hold.path)
        if present is None or present.value != hold.value:
            return False
        if present.rank == hold.rank:
            return (present.then, present.stays) == (hold.then, hold.stays)
        device = next(write.device for write in rule.writes if write.command == hold.src)
        others = [path for path in chain(wanted, *self._present.values()) if path[-1] != hold.holder]
        return not any(path.is_below(HOLDS / device) or path.is_below(HOLDS / hold.src) for path in others)

    def error(self, rule: Rule) -> RuleError | None:
        """Report a hold that no agent enforces."""
        holds = [] if self._engine.running(rule.path).was_paused else self._engine.holds(rule.path)
        for hold in holds:
            now = anyio.current_time()
            if not self._engine.is_ignored(hold, rule):
                self._ignored_since.pop(hold.path, None)
            elif now >= self._ignored_since.setdefault(hold.path, now) + ENFORCED_S:
                why = "it is down or cut off"
                return RuleError("not_held", f"no agent enforces the hold on {hold.src}: {why}")
        if not holds:
            for path in [path for path in self._ignored_since if path[-1] == rule.author]:
                del self._ignored_since[path]
        return None
