"""Works out what a rule may set when a person presses a scene, sets a helper or answers a question. Pure.

The result errs on the side of too much. Only a test such as ``answer == 'Open'`` ties steps to one value.
"""

from __future__ import annotations

import ast
from collections.abc import Collection, Iterable, Iterator, Sequence
from typing import Any, Final

from kvagents.framework.planning.expression import Expression
from kvagents.framework.toolbox.inbox import answer_path, asks
from kvagents.rules.parsing.rule import ANSWER, ANSWERED, FIELD, Rule, Send, Step
from kvagents.rules.parsing.weeks import followers
from kvnode.core.path import Path
from kvnode.model.effects import Effect
from kvnode.model.household import Consequence, Household
from kvnode.model.points import Points

MAX_WORD: Final = 40
"""A longer text is a message, which no rule compares."""
_Guard = str | bool | None
_Guarded = tuple[_Guard, Step]
"""A step, and the value without which it is not taken."""


def effects_of(rule: Rule) -> Iterator[Effect]:
    """Yield the effects of writing a rule's weeks, and each value that triggers it and belongs to no device."""
    if rule.is_on_trial:
        return
    for week in rule.weeks:
        yield Effect(rule.author, str(week), tuple((str(write.path), None) for write in followers(rule, week)))
    for path in rule.plain_values:
        if path in rule.triggers:
            yield from _effects_of_trigger(rule, path)


def openings_of(rules: Collection[Rule], points: Points) -> list[Effect]:
    """Sum up which values that people can set may open an entrance, by way of any number of these rules."""
    effects = [effect for rule in rules for effect in _all_effects(rule, points)]
    household = Household(points)
    written = {Consequence(Path.parse(path), value) for effect in effects for path, value in effect.sets}
    if not household.openings(written, ()):
        return []
    openings = []
    for effect in effects:
        writes = [Consequence(Path.parse(path), value) for path, value in effect.sets]
        sets = [(str(opening.write.path), opening.write.value) for opening in household.openings(writes, effects)]
        if sets:
            openings.append(Effect(effect.rule, effect.path, tuple(dict.fromkeys(sets)), effect.on))
    return openings


def _all_effects(rule: Rule, points: Points) -> Iterator[Effect]:
    """Like :func:`effects_of`, but also for devices that take commands, and for the members of a selection."""
    if rule.is_on_trial:
        return
    paths: set[Path] = set()
    for trigger in rule.triggers:
        if isinstance(trigger, Path):
            paths.add(trigger)
        else:
            paths.update(filter(trigger.matches, points.sources.keys() | points.abouts.keys()))
    for path in sorted(paths, key=lambda path: path.key):
        source = points.sources.get(path)
        if source is None or source.set is not None:
            yield from _effects_of_trigger(rule, path)


def _effects_of_trigger(rule: Rule, path: Path) -> Iterator[Effect]:
    names = {name for name, source in rule.inputs.items() if source == path}
    if path in rule.when.values():
        names |= {"value", f"{FIELD}action"}
    begins_on = _guard_of(rule.condition, names) or _guard_of(rule.only_if, names) or _matched_action(rule)
    is_switched = rule.condition is not None and _name_of(rule.condition.tree) in names
    ends_on = False if is_switched else None
    steps = [*_guarded(rule.do, names, begins_on), *_guarded(rule.otherwise, names, ends_on)]
    yield from _effects(rule, path, steps)


def effects_of_answers(rule: Rule, asked_at: Path) -> Iterator[Effect]:
    """Yield the effects of answering a question that a rule has asked at a path."""
    if all({ANSWER, ANSWERED}.isdisjoint(expression.used) for expression in rule.expressions):
        return
    for sequence in (rule.do, rule.otherwise):
        steps = list(_guarded(sequence, {ANSWER}, None))
        asking = [number for number, (_, step) in enumerate(steps) if _asks_at(step, asked_at)]
        if asking:
            yield from _effects(rule, answer_path(asked_at), steps[asking[0] + 1 :])


def effects_of_questions(rules: Iterable[Rule]) -> list[Effect]:
    """Return the effects of answering each question that these rules may ask."""
    effects: list[Effect] = []
    for rule in sorted(rules, key=lambda rule: rule.path.key):
        if rule.is_on_trial:
            continue
        sends = (act for step in (*rule.do, *rule.otherwise) for act in step.acts if isinstance(act, Send))
        for path in dict.fromkeys(send.path for send in sends):
            effects += effects_of_answers(rule, path)
    return effects


def _asks_at(step: Step, path: Path) -> bool:
    return any(isinstance(act, Send) and act.path == path and asks(path, act.value) for act in step.acts)


def _effects(rule: Rule, path: Path, steps: Sequence[_Guarded]) -> Iterator[Effect]:
    by_guard: dict[_Guard, list[tuple[str, Any]]] = {}
    for guard, step in steps:
        for act in step.acts:
            target = act.path if isinstance(act, Send) else act.command
            value = act.value if isinstance(act.value, (int, float, str)) else None
            is_message = isinstance(act, Send) and isinstance(value, str) and len(value) > MAX_WORD
            by_guard.setdefault(guard, []).append((str(target), None if is_message else value))
    for guard, sets in by_guard.items():
        yield Effect(rule.author, str(path), tuple(dict.fromkeys(sets)), guard)


def _guarded(steps: Sequence[Step], names: Collection[str], guard: _Guard) -> Iterator[_Guarded]:
    """Yield the steps of a sequence and of all its cases. `names` stand for the value that has been written."""
    at = 0
    while at < len(steps):
        step = steps[at]
        at += 1
        yield guard, step
        for case in step.cases:
            own_guard = _guard_of(case.condition, names) or guard
            is_up_to_an_answer = ANSWER not in names and _guard_of(case.condition, {ANSWER, ANSWERED}) is not None
            if not is_up_to_an_answer:  # that is judged by the rights of the person who answers
                yield from _guarded(steps[at : at + case.size], names, own_guard)
            at += case.size


def _matched_action(rule: Rule) -> str | None:
    action = rule.match.get("action")
    return action if isinstance(action, str) else None


def _guard_of(condition: Expression | None, names: Collection[str]) -> _Guard:
    """Return the value that one of the names must have for a condition to hold, if the condition says so plainly."""
    if condition is None:
        return None
    tree = condition.tree
    tests = tree.values if isinstance(tree, ast.BoolOp) and isinstance(tree.op, ast.And) else [tree]
    for test in tests:
        match test:
            case ast.Name(name) if name in names:
                return True
            case ast.Compare(ast.Name(name), [ast.Eq()], [ast.Constant(str(word))]) if name in names:
                return word
    return None


def _name_of(node: ast.AST) -> str | None:
    return node.id if isinstance(node, ast.Name) else None
