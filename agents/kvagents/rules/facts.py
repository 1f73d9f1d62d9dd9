"""The inputs of rules: values from the tree, each marked as trustworthy or not. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Any, Final

from kvagents.framework.planning.expression import Expression, ExpressionError, NoValue
from kvagents.framework.planning.moments import DAYS
from kvagents.rules.language import CONSTANTS, FIELD, Aggregate, Rule
from kvnode.core.path import Path
from kvnode.data.clock import SET_SINCE_S
from kvnode.data.sources import Quality

TIME_NAMES: Final = frozenset({"hour", "day_of_week", "sun"})
NOT_SET: Final = "the clock has not been set"


@dataclass(frozen=True, slots=True)
class Fact:
    """A current value. If it cannot be trusted, `trouble` is its quality and `reason` says why."""

    value: Any = None
    time: datetime | None = None
    author: str = ""
    trouble: str = ""
    reason: str = ""
    dot: str = ""
    """The ID of the write."""

    @property
    def complaint(self) -> str:
        """The trouble, with the reason if that adds anything."""
        is_plain = self.trouble in (Quality.MISSING, Quality.STALE) or not self.reason
        return self.trouble if is_plain else f"{self.trouble} ({self.reason})"


MISSING: Final = Fact(trouble="missing")


class Unknown(Exception):
    """An expression has no result, because an input cannot be trusted or the evaluation failed."""


class Undecided(Unknown):
    """The quality of the inputs is not known yet, which is not an error."""


class Facts:
    """Holds the inputs of all rules, and evaluates expressions on them."""

    def __init__(self) -> None:
        self._held: dict[Path, Fact] = {}
        self._members: dict[Aggregate, dict[Path, None]] = {}
        self.first_date = datetime.fromtimestamp(SET_SINCE_S, UTC)
        """A clock that shows an earlier time was never set, so the time of day is unknown."""

    def take(self, path: Path, fact: Fact) -> None:
        """Record the current value of a path."""
        if path not in self._held:
            for aggregate, members in self._members.items():
                if aggregate.pattern.matches(path):
                    members[path] = None
        self._held[path] = fact

    def track(self, aggregate: Aggregate) -> None:
        """Start tracking the paths that match an aggregate's pattern."""
        if aggregate not in self._members:
            self._members[aggregate] = {path: None for path in self._held if aggregate.pattern.matches(path)}

    def aggregates(self, path: Path) -> Iterator[Aggregate]:
        """Yield the aggregates that include `path`."""
        return (aggregate for aggregate, members in self._members.items() if path in members)

    def __getitem__(self, what: Path | Aggregate) -> Fact:
        if isinstance(what, Path):
            return self._held.get(what, MISSING)
        members = (self._held[path] for path in self._members.get(what, ()))
        return _combine(what.how, [fact for fact in members if fact.trouble != MISSING.trouble])

    def of_names(self, rule: Rule, names: Iterable[str]) -> dict[str, Fact]:
        """The inputs of a rule that have these names."""
        return {name: self[rule.inputs[name]] for name in names if name in rule.inputs}

    def evaluate(
        self, rule: Rule, expression: Expression, now: datetime, given: Mapping[str, Any], *, is_action: bool = False
    ) -> Any:
        """Evaluate an expression. `given` has ``value`` and ``old`` of the trigger. Raises :class:`Unknown`.

        In an action, a device that the rule sets and that has no value yet counts as having taken its last command.
        """
        facts = self.of_names(rule, sorted(expression.used))
        if is_action:
            commands = {write.path: write.command for write in rule.writes if write.command != write.path}
            for name, fact in facts.items():
                if fact.trouble == MISSING.trouble and (path := rule.inputs[name]) in commands:
                    facts[name] = Fact(self[commands[path]].value)
        if doubt := self.doubt(rule, facts):
            if expression.is_tolerant and any(fact.trouble == Quality.UNKNOWN for fact in facts.values()):
                raise Undecided(str(doubt))  # an agent that is starting has not lost its devices
            facts = {name: fact for name, fact in facts.items() if not fact.trouble}
        if now < self.first_date and TIME_NAMES.intersection(expression.used) - rule.inputs.keys():
            raise Unknown(NOT_SET)
        values: dict[str, Any] = {**CONSTANTS, **given}
        if "hour" in expression.used:
            values["hour"] = rule.place.hour(now)
        if "day_of_week" in expression.used:
            values["day_of_week"] = DAYS[rule.place.local(now).weekday()]
        if "sun" in expression.used:
            values["sun"] = rule.place.height(now)
        values.update(_fields(given.get("value"), expression.used))
        values.update((name, fact.value) for name, fact in facts.items())
        try:
            known = (name for name in expression.used if name in facts or name not in rule.inputs)
            return expression.of({name: values[name] for name in known if name in values})
        except ExpressionError as error:
            raise (doubt if doubt and isinstance(error, NoValue) else Unknown(str(error))) from None

    def doubt(self, rule: Rule, facts: Mapping[str, Fact]) -> Unknown | None:
        """Name those of a rule's inputs that cannot be trusted, if there are any."""
        bad = {name: fact for name, fact in facts.items() if fact.trouble}
        if not bad:
            return None
        message = "; ".join(f"{rule.inputs[name]} is {fact.complaint}" for name, fact in bad.items())
        is_undecided = all(fact.trouble == Quality.UNKNOWN for fact in bad.values())
        return Undecided(message) if is_undecided else Unknown(message)


def _fields(event: Any, names: Iterable[str]) -> Iterator[tuple[str, Any]]:
    """Yield those of the names, such as ``value.args.level``, that are fields of the event."""
    for name in names if isinstance(event, dict) else ():
        found = event if name.startswith(FIELD) else None
        for key in name.split(".")[1:]:
            found = found.get(key) if isinstance(found, dict) else None
        if found is not None:
            yield name, found


def _combine(how: str, facts: list[Fact]) -> Fact:
    """Combine several values. Untrusted ones are ignored if the others are enough for a result."""
    good = [fact.value for fact in facts if not fact.trouble]
    troubles = [fact.trouble for fact in facts if fact.trouble]
    time = max((fact.time for fact in facts if fact.time is not None), default=None)
    if how in ("any", "all"):
        decides = [bool(value) for value in good if bool(value) is (how == "any")]
        if decides:
            return Fact(decides[0], time)
        return Fact(how != "any", time) if good and not troubles else Fact(None, time, "", (troubles or ["missing"])[0])
    if how == "count":
        return Fact(sum(map(bool, good)), time, "", troubles[0] if troubles else "")
    numbers = [value for value in good if isinstance(value, (int, float))]
    if not numbers:
        return Fact(None, time, "", (troubles or ["missing"])[0])
    if how == "mean":
        return Fact(sum(numbers) / len(numbers), time)
    return Fact(min(numbers) if how == "min" else max(numbers), time)
