"""Finds rules that would trigger one another forever. Pure.

A cycle is allowed if each of its paths is only ever set to one value, because it settles. An example is a rule that
switches a lamp off after it has been on for an hour.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from kvagents.rules.parsing.rule import Aggregate, Rule, Send
from kvagents.rules.parsing.values import expressions_in
from kvnode.core.path import Path


def loops(rules: Mapping[Path, Rule], oldest_first: Sequence[Path]) -> list[tuple[Path, str]]:
    """Return each rule that closes a loop with older ones, and a message. Without these rules, no loop is left."""
    users: dict[Path | Aggregate, list[Path]] = {}
    for path, rule in rules.items():
        for trigger in rule.triggers:
            users.setdefault(trigger, []).append(path)
    aggregates = [trigger for trigger in users if isinstance(trigger, Aggregate)]
    after = {path: _triggered_by(rule, users, aggregates) for path, rule in rules.items()}
    position = {path: number for number, path in enumerate(oldest_first)}
    closing: list[tuple[Path, str]] = []
    for component in _strongly_connected(after):
        if _is_loop(component, rules, after):
            closing += _closing(sorted(component, key=position.__getitem__), rules, after)
    return closing


def _closing(
    oldest_first: Sequence[Path], rules: Mapping[Path, Rule], after: Mapping[Path, list[Path]]
) -> Iterator[tuple[Path, str]]:
    """Add the rules one by one, and yield those that have to be left out."""
    accepted: dict[Path, None] = {}
    for path in oldest_first:
        accepted[path] = None
        graph = {one: [following for following in after[one] if following in accepted] for one in accepted}
        cycle = next(component for component in _strongly_connected(graph) if path in component)
        if _is_loop(cycle, rules, after):
            del accepted[path]
            names = " -> ".join(rules[one].name for one in (*cycle, cycle[0]))
            yield path, f"the rule is part of a loop: {names}"


def _is_loop(component: Sequence[Path], rules: Mapping[Path, Rule], after: Mapping[Path, list[Path]]) -> bool:
    """Return True if strongly connected rules may never settle."""
    if len(component) == 1 and component[0] not in after[component[0]]:
        return False
    members = [rules[path] for path in component]
    if len(members) == 1 and members[0].repeat_s and not members[0].otherwise:
        return False  # it works towards its own end, as when it dims a lamp
    written = {write.path for rule in members for write in rule.writes}
    sent = {act.path for rule in members for step in rule.do for act in step.acts if isinstance(act, Send)}
    echoes = all(sent & {*rule.when.values()} and rule.only_if is None and not rule.branches for rule in members)
    return echoes or any(_can_oscillate(path, members) for path in written)


def _triggered_by(rule: Rule, users: Mapping[Path | Aggregate, list[Path]], aggregates: list[Aggregate]) -> list[Path]:
    """Return the rules that this rule's writes and events trigger."""
    touched = {place for write in rule.writes for place in (write.path, write.command)}
    touched |= {act.path for step in (*rule.do, *rule.otherwise) for act in step.acts}
    triggers: list[Path | Aggregate] = [
        *touched,
        *(aggregate for aggregate in aggregates if _matches(aggregate, touched)),
    ]
    return sorted({path for trigger in triggers for path in users.get(trigger, ())}, key=lambda path: path.key)


def _matches(trigger: Path | Aggregate, touched: set[Path]) -> bool:
    if isinstance(trigger, Aggregate):
        return any(trigger.matches(path) for path in touched)
    return trigger in touched


def _can_oscillate(path: Path, rules: list[Rule]) -> bool:
    """Return whether these rules both react to `path` and can set it to more than one value."""
    if not any(_matches(trigger, {path}) for rule in rules for trigger in rule.triggers):
        return False
    values: list[Any] = []
    for write in (write for rule in rules for write in rule.writes if write.path == path):
        if any(expressions_in(write.value)):
            return True
        if write.value not in values:
            values.append(write.value)
    return len(values) > 1


def _strongly_connected(after: Mapping[Path, list[Path]]) -> Iterator[list[Path]]:
    """Yield the strongly connected components of a graph, by Tarjan's algorithm without recursion."""
    index: dict[Path, int] = {}
    low: dict[Path, int] = {}
    stack: list[Path] = []
    on_stack: set[Path] = set()
    for start in after:
        if start in index:
            continue
        work = [(start, iter(after[start]))]
        index[start] = low[start] = len(index)
        stack.append(start)
        on_stack.add(start)
        while work:
            node, ways = work[-1]
            for way in ways:
                if way not in index:
                    index[way] = low[way] = len(index)
                    stack.append(way)
                    on_stack.add(way)
                    work.append((way, iter(after[way])))
                    break
                if way in on_stack:
                    low[node] = min(low[node], index[way])
            else:
                work.pop()
                if work:
                    low[work[-1][0]] = min(low[work[-1][0]], low[node])
                if low[node] == index[node]:
                    component = [stack.pop()]
                    while component[-1] != node:
                        component.append(stack.pop())
                    on_stack.difference_update(component)
                    yield component[::-1]
