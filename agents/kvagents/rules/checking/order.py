"""Describes in which order state rules that set one value prevail. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace
from itertools import groupby

from kvagents.rules.parsing.rule import Order, Rule, Write
from kvnode.core.path import Path


def with_orders(rules: Mapping[Path, Rule]) -> dict[Path, Rule]:
    """Give each state rule the order at each value that it shares with another."""
    writers: dict[Path, dict[Path, Rule]] = {}
    for rule in rules.values():
        for write in rule.writes if rule.is_state else ():
            writers.setdefault(write.path, {})[rule.path] = rule
    orders: dict[Path, list[Order]] = {}
    for path, rivals in writers.items():
        if len(rivals) > 1:
            order = _order(path, rivals.values())
            for rival in rivals:
                orders.setdefault(rival, []).append(order)
    return {path: replace(rule, orders=tuple(orders[path])) if path in orders else rule for path, rule in rules.items()}


def _order(path: Path, rivals: Iterable[Rule]) -> Order:
    ranked = sorted(rivals, key=lambda rule: rule.standing(path), reverse=True)
    tiers = [list(tier) for _, tier in groupby(ranked, key=lambda rule: rule.standing(path))]
    names = tuple(tuple(rule.name for rule in tier) for tier in tiers)
    return Order(path, names, any(_is_guess(path, tier) for tier in tiers))


def _is_guess(path: Path, equals: Sequence[Rule]) -> bool:
    """Return True if the equals want different values, and sensors decide which of them begins last."""
    values = [
        [act.value for step in rule.do for act in step.acts if isinstance(act, Write) and act.path == path]
        for rule in equals
    ]
    return any(rule.triggers for rule in equals) and any(one != values[0] for one in values)
