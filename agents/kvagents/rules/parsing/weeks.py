"""Finds the values that a rule sets to a week, and checks the week against them. Pure."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from kvagents.framework import Config, Problem
from kvagents.framework.planning.expression import Expression
from kvagents.rules.parsing.rule import Rule, Write
from kvnode.core.path import Path
from kvnode.data.subtrees import ABOUT
from kvnode.model.kinds import kind
from kvnode.model.literals import MISFIT, Domain, Misfit, week_of
from kvnode.model.times_of_day import DAY_NAMES
from kvnode.model.units import conversion
from kvnode.model.weeks import Week


def followers(rule: Rule, week: Path) -> list[Write]:
    """Return the writes that pass on the value of a week, or that switch something on while the week is on."""
    writes = [act for step in rule.do for act in step.acts if isinstance(act, Write)]
    if _is_week(rule, week, rule.condition):
        return [write for write in writes if write.value is True]
    return [write for write in writes if _is_week(rule, week, write.value)]


def checked_week(rule: Rule, path: Path, given: Any) -> Week:
    """Read the week at `path`. Raises Misfit unless all its values fit what the rule sets.

    With one wrong value, the others must not act either: ``06:00 on, 08:00 of`` would never switch off.
    """
    week = week_of(given, rule.weeks[path])
    for target, domain in _targets(rule, path, week):
        convert = conversion(rule.weeks[path].unit, domain.unit) or (lambda value: value)
        for slot in week.slots:
            _check(convert(slot.value), domain, f"{DAY_NAMES[slot.day]} {slot.time:%H:%M} does not fit {target}")
        if week.away is not None:
            _check(convert(week.away.value), domain, f"away does not fit {target}")
    return week


def misfitting_weeks(rule: Rule, config: Config) -> Iterator[Problem]:
    """Check the ``initial`` of each week that a rule reads."""
    for path in rule.weeks:
        about = config.tree.get(ABOUT / path)
        if not isinstance(about, dict) or about.get("initial") is None:
            continue
        try:
            checked_week(rule, path, about["initial"])
        except Misfit as error:
            yield Problem(rule.path / "do", f"the initial week of {path}: {error}", code=MISFIT)


def _check(value: Any, domain: Domain, complaint: str) -> None:
    try:
        domain.fit(value)
    except Misfit as error:
        raise Misfit(f"{complaint}: {error}") from None


def _targets(rule: Rule, path: Path, week: Week) -> list[tuple[str, Domain]]:
    """Return the name and the domain of all that gets every value of the week."""
    conditions = [condition for condition in (rule.condition, rule.only_if, *rule.branches) if condition is not None]
    has_on = any(slot.value is True for slot in week.slots)
    is_never_off = all(isinstance(slot.value, str) for slot in week.slots)  # any text counts as true
    if (has_on or is_never_off) and not rule.weeks[path].options and _is_week(rule, path, rule.condition):
        return [("while", Domain(kind("switch")))]
    is_filtered = any(_names_week(rule, path, name) for condition in conditions for name in condition.used)
    if is_filtered:
        return []
    return [(str(write.path), write.domain) for write in followers(rule, path)]


def _is_week(rule: Rule, week: Path, value: Any) -> bool:
    return isinstance(value, Expression) and _names_week(rule, week, value.text.strip())


def _names_week(rule: Rule, week: Path, name: str) -> bool:
    if name == "value" and list(rule.when.values()) == [week]:
        return True
    return rule.inputs.get(name) == week
