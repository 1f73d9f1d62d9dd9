"""Checks that span all rules of an agent. Pure."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any, Final

from kvagents.framework import Config, Plan, Problem, checker_for, plan_bindings
from kvagents.rules.language import INHERITED, is_rule, read_rule
from kvagents.rules.order import with_orders
from kvagents.rules.rule import Aggregate, Rule, Send
from kvagents.rules.values import expressions_in
from kvnode.core.path import Path

SCHEMA: Final = "agent-rules"
IGNORED: Final = "ignored"
"""The code of a problem that stops no rule."""
HINT: Final = (
    '{"zone": "Europe/Berlin"}, and below it '
    '{"in": "home.hall", "while": "motion", "do": {"lamp": true}, "else": {"lamp": false}}'
)


def read_plan(config: Config) -> Plan[Rule]:
    """Parse and check all rules. A rule that closes a loop is left out and reported."""
    plan = plan_bindings(config, checker_for(SCHEMA), read_rule, HINT)
    problems = [*plan.problems, *_ignored(config, {problem.path for problem in plan.problems})]
    rules = dict(plan.bindings)
    problems += dict.fromkeys(problem for rule in rules.values() for problem in rule.problems)
    for path, message in _loops(rules):
        problems.append(Problem(path, message, None, "conflict"))
    bad = {problem.path for problem in problems if problem.code == "conflict"}
    return Plan(with_orders({path: rule for path, rule in rules.items() if path not in bad}), tuple(problems))


def _ignored(config: Config, faulty: set[Path]) -> Iterator[Problem]:
    """Find attributes that have no effect.

    Each is reported below its entry, because an error at a group counts as an error of all its rules.
    """
    for path in config:
        own = config.own(path)
        key = next((key for key in own if key not in INHERITED), None)
        if key is None or path in faulty or not config.inherited(path).get("enabled", True):
            continue
        if not is_rule(own):
            message = "is not inherited, and this entry is not a rule: set it in each rule"
            yield Problem(path / key, message, code=IGNORED)
        elif path == config.root:
            yield Problem(path / key, f"a rule needs its own entry, such as {path}.hall", code=IGNORED)


def _loops(rules: Mapping[Path, Rule]) -> Iterator[tuple[Path, str]]:
    """Find rules that would trigger one another forever.

    A cycle is allowed if each of its paths is only ever set to one value, because it settles. An example is a rule that
    switches a lamp off after it has been on for an hour.
    """
    users: dict[Path | Aggregate, list[Path]] = {}
    for path, rule in rules.items():
        for trigger in rule.triggers:
            users.setdefault(trigger, []).append(path)
    aggregates = [trigger for trigger in users if isinstance(trigger, Aggregate)]
    after = {path: _triggered_by(rule, users, aggregates) for path, rule in rules.items()}
    for cycle in _strongly_connected(after):
        if len(cycle) == 1 and cycle[0] not in after[cycle[0]]:
            continue
        members = [rules[path] for path in cycle]
        if len(members) == 1 and members[0].repeat_s and not members[0].otherwise:
            continue  # it works towards its own end, as when it dims a lamp
        written = {write.path for rule in members for write in rule.writes}
        sent = {act.path for rule in members for step in rule.do for act in step.acts if isinstance(act, Send)}
        echoes = all(sent & {*rule.when.values()} and rule.only_if is None and not rule.branches for rule in members)
        if echoes or any(_can_oscillate(path, members) for path in written):
            names = " -> ".join(rule.name for rule in (*members, members[0]))
            yield cycle[-1], f"the rule is part of a loop: {names}"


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
                    at = stack.index(node)
                    found, stack[at:] = stack[at:], []
                    on_stack.difference_update(found)
                    yield found
