"""Warns of an edit that takes a device away from the path at which an exception protects it. Pure."""

from __future__ import annotations

from collections.abc import Iterator

from kvagents.framework.running.survey import survey, without_rules
from kvhouse.planning.applying import ApplyPlan
from kvnode.core.path import Path
from kvnode.data.subtrees import ABOUT
from kvnode.security.rights import is_excepted, rules_in
from kvnode.security.statements import GRANT
from kvnode.security.trustset import TrustSet


def lapsed_exceptions(plan: ApplyPlan, trust: TrustSet | None) -> Iterator[str]:
    """Yield a warning for each exception that loses a value."""
    if trust is None or not plan.counted:
        return
    rules = [(name, rule) for name in trust.names(GRANT) for rule in rules_in(trust.value(GRANT, name) or {})]
    exceptions = dict.fromkeys((name, exception) for name, rule in rules for exception in rule.except_)
    if not exceptions:
        return
    described = {Path(path[len(ABOUT) :]) for path in plan.edit.deleted if path.is_below(ABOUT)}
    before = described.union(survey(without_rules(plan.tree.values), earlier=plan.checked.survey).points)
    gone = before.difference(plan.checked.survey.points, plan.checked.house.values)
    for name, exception in exceptions:
        if lost := sorted(str(path) for path in gone if is_excepted(exception, path)):
            advice = "if it only moves, use kv rename, which takes the exception along"
            yield f"{lost[0]} is removed, and the exception that bars {name} from it covers no new path; {advice}"
