"""Combines the values of a selection into one input. Pure."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any

from kvagents.framework.planning.expression import ExpressionError
from kvagents.rules.model.fact import (
    MISSING,
    Fact,
)
from kvagents.rules.parsing.catalogue import label_of
from kvagents.rules.parsing.rule import Aggregate
from kvnode.core.path import Path
from kvnode.model.kinds import weighted_mean
from kvnode.model.literals import is_true
from kvnode.model.sources import Quality


def combine(aggregate: Aggregate, facts: Mapping[Path, Fact]) -> Fact:
    """Combine several values. Untrusted ones are ignored if the others are enough for a result."""
    how = aggregate.how
    time = max((fact.time for fact in facts.values() if fact.time is not None), default=None)
    problems = [fact.problem for fact in facts.values() if fact.problem]
    no_result = Fact(None, time, "", problems[0] if problems else MISSING.problem)
    good = [fact.value for fact in facts.values() if not fact.problem]
    try:
        if how == "names":
            return Fact(_names(aggregate, facts), time)
        if how in ("min", "max", "mean"):
            numbers = [value for value in good if isinstance(value, (int, float))]
            numbers = [value for value in numbers if aggregate.where is None or _counts(aggregate, value)]
            return Fact(_number_of(aggregate, numbers), time) if numbers else no_result
        truths = [_counts(aggregate, value) for value in good]
    except ExpressionError as error:
        return Fact(None, time, "", Quality.FAULT, str(error))
    if how == "count":
        return Fact(sum(truths), time, "", problems[0] if problems else "")
    decisive = how == "any"
    if decisive in truths:
        return Fact(decisive, time)
    return Fact(not decisive, time) if truths and not problems else no_result


def _counts(aggregate: Aggregate, value: Any) -> bool:
    return is_true(value if aggregate.where is None or value is None else aggregate.where(value))


def _names(aggregate: Aggregate, facts: Mapping[Path, Fact]) -> str:
    """List the values that count. One that cannot be trusted counts by its last value, and is marked."""
    names = []
    for path, fact in facts.items():
        if _counts(aggregate, fact.value):
            label = aggregate.labels.get(path) or label_of(path)
            names.append(f"{label} ({fact.problem})" if fact.problem else label)
    return ", ".join(sorted(names, key=str.casefold))


def _number_of(aggregate: Aggregate, numbers: list[float]) -> float:
    if aggregate.how != "mean":
        return min(numbers) if aggregate.how == "min" else max(numbers)
    kind = aggregate.domain.kind
    return weighted_mean(kind.name if kind else None, numbers, [1] * len(numbers))
