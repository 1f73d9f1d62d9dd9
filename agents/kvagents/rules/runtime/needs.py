"""Publishes the values that an agent's rules use, so that drivers read them first."""

from __future__ import annotations

from collections.abc import Collection, Iterator

from kvagents.framework import Link
from kvagents.rules.parsing.rule import Rule
from kvnode.client import ABSENT
from kvnode.core.path import Path, Pattern
from kvnode.model.needs import NEEDS, needs_entry


def publish_needs(rules: Collection[Rule], link: Link) -> None:
    """Write the agent's list if it has changed. `link` is that of the agent's own entry."""
    safety: list[Pattern] = []
    other: list[Pattern] = []
    for rule in rules:
        patterns = safety if rule.is_safety else other
        patterns.extend(_values_of(rule))
    entry = needs_entry(safety, other) if rules else ABSENT
    link.tell(NEEDS / link.path[1:], entry, if_changed=True)


def _values_of(rule: Rule) -> Iterator[Pattern]:
    for source in rule.inputs.values():
        if isinstance(source, Path):
            yield Pattern.exact(source)
        elif source.members is None:
            yield source.pattern
        else:
            yield from map(Pattern.exact, source.members)
    yield from map(Pattern.exact, rule.when.values())
    for write in rule.writes:
        yield Pattern.exact(write.path)
