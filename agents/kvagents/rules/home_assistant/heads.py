"""Joins the causes of an automation, each with its conditions and steps, into one rule."""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, NamedTuple

from kvagents.framework.planning.expression import Expression, ExpressionError, names_in
from kvagents.framework.toolbox.text import slug
from kvagents.rules.home_assistant.entities import Entities
from kvagents.rules.home_assistant.logic import TRUE, all_of, any_of, tolerant
from kvagents.rules.home_assistant.syntax import Unsupported
from kvnode.core.path import Path


@dataclass(frozen=True, slots=True)
class Cause:
    """An `item` of ``when`` or ``at``, what the rule must test of it, and the variables below ``trigger``."""

    key: str
    item: Any
    test: str = TRUE
    variables: Mapping[str, Any] = field(default_factory=dict)
    match: Mapping[str, Any] = field(default_factory=dict)
    """The fields that an event must have."""
    is_change: bool = False
    """True for a change of a state, as opposed to an event."""
    first: str | None = None
    """The test for a rule that a first value triggers too. None if such a value must not count."""

    def paths(self, entities: Entities) -> frozenset[str]:
        """Return the paths whose changes or events trigger the rule."""
        if isinstance(self.item, dict):
            return frozenset(map(str, entities.paths_in(self.item["becomes"]).values()))
        return frozenset([self.item] if self.key == "when" else [])


class Way(NamedTuple):
    """The steps that follow a cause, if the automation's conditions hold."""

    cause: Cause
    guard: str
    steps: list[Any]


def rule_of(
    ways: Sequence[Way], entities: Entities, *, restarts: bool = False, overlaps: bool = False
) -> dict[str, Any]:
    """Build a rule without ``use``.

    If it `restarts`, only ``if`` may decide whether it runs, because each run ends the one before. If runs may
    `overlap`, one change can start several ways.
    """
    causes = [way.cause for way in ways]
    names = _names(causes, entities)
    takes_first = any(cause.first is not None for cause in causes)
    match = _shared_match(causes)
    guard = ways[0].guard if len({way.guard for way in ways}) == 1 else TRUE
    cases: dict[tuple[str, str], tuple[list[str], list[Any]]] = {}
    for name, way in zip(names, ways, strict=True):
        fields = TRUE if match else _has_fields("value", way.cause.match)
        test = all_of([_own_test(way.cause, takes_first), fields, TRUE if way.guard == guard else way.guard])
        cases.setdefault((test, repr(way.steps)), ([], way.steps))[0].append(name)
    tests = [(_is_among(own, names), test) for (test, _), (own, _) in cases.items()]
    bodies = [steps for _, steps in cases.values()]

    condition = all_of([any_of(all_of(pair) for pair in tests), guard])
    are_equal = all(body == bodies[0] for body in bodies)
    if are_equal and (restarts or len(cases) == 1 or _fits(condition)):
        steps = bodies[0]
    else:
        condition = condition if restarts else guard
        options = [all_of([selector, tolerant(test, entities)]) for selector, test in tests]
        is_shared = overlaps and _may_overlap(names, causes)
        steps = (
            [choice([pair]) for pair in zip(options, bodies, strict=True)] if is_shared else _chosen(options, bodies)
        )
    is_told_apart = any(selector != TRUE for selector, _ in tests)
    rule = _head(causes, names if is_told_apart else [])
    rule |= {"match": dict(match)} if match else {}
    rule |= {"initially": "act"} if takes_first else {}
    rule |= {} if condition == TRUE else {"if": condition}
    return rule | {"do": as_steps(steps)}


def as_steps(steps: Sequence[Any]) -> Any:
    """Write a list of steps. A final delay keeps the automation from running again, so it needs a step after it."""
    if steps and isinstance(steps[-1], str):
        return [*steps, {}]
    return steps[0] if len(steps) == 1 else list(steps)


def choice(options: Iterable[tuple[str, Sequence[Any]]]) -> dict[str, Any]:
    """Write the step that takes the first of these options whose test holds."""
    cases = list(options)
    otherwise = cases.pop()[1] if len(cases) > 1 and cases[-1][0] == TRUE else []
    while len(cases) > 1 and not otherwise and not cases[-1][1]:
        cases.pop()
    written = [{"if": test, "then": as_steps(steps)} for test, steps in cases]
    step = written[0] if len(written) == 1 else {"choose": written}
    return step | ({"else": as_steps(otherwise)} if otherwise else {})


def _chosen(tests: Sequence[str], bodies: Sequence[list[Any]]) -> list[Any]:
    """Choose among the bodies. If no run can miss them all, the steps with which they all end are written once."""
    shared: list[Any] = []
    if all(test.startswith("cause ") and " and " not in test for test in tests):
        while all(body and body[-1] == bodies[0][-1] for body in bodies):
            shared.insert(0, bodies[0][-1])
            bodies = [body[:-1] for body in bodies]
    return [choice(zip(tests, bodies, strict=True)), *shared]


def _names(causes: Sequence[Cause], entities: Entities) -> list[str]:
    """Return what ``cause`` reads for each cause."""
    names: list[str] = []
    for cause in causes:
        if cause.key == "at":
            names.append(cause.item)
        elif isinstance(cause.item, str):
            names.append(entities.name_of_path(Path.parse(cause.item)))
        else:
            names.append("")
    for index, cause in enumerate(causes):
        if not names[index]:
            given = slug(str(cause.variables.get("trigger.id", "")))
            is_usable = given.isidentifier() and given not in names
            names[index] = given if is_usable else f"trigger_{index + 1}"
    return names


def _head(causes: Sequence[Cause], names: Sequence[str]) -> dict[str, Any]:
    """Write ``when`` and ``at``, with `names` if there are any."""
    items: dict[str, list[Any]] = {}
    for index, cause in enumerate(causes):
        item = cause.item
        if names:
            item = item | {"as": names[index]} if isinstance(item, dict) else names[index]
        if item not in items.setdefault(cause.key, []):
            items[cause.key].append(item)
    return {key: own[0] if len(own) == 1 else own for key, own in items.items()}


def _own_test(cause: Cause, takes_first: bool) -> str:
    if cause.first is not None:
        return cause.first
    return all_of(["old != null", cause.test]) if takes_first and cause.is_change else cause.test


def _is_among(own: Sequence[str], names: Sequence[str]) -> str:
    unique = tuple(dict.fromkeys(own))
    if set(unique) == set(names):
        return TRUE
    others = tuple(name for name in dict.fromkeys(names) if name not in unique)
    if len(unique) == 1:
        return f"cause == {unique[0]!r}"
    if len(others) < len(unique):
        return f"cause != {others[0]!r}" if len(others) == 1 else f"cause not in {others!r}"
    return f"cause in {unique!r}"


def _may_overlap(names: Sequence[str], causes: Sequence[Cause]) -> bool:
    """Return True if one change passes the tests of two triggers."""
    tests: dict[str, list[str]] = {}
    for name, cause in zip(names, causes, strict=True):
        tests.setdefault(name, []).append(all_of([cause.test, _has_fields("value", cause.match)]))
    return any(len(own) > 1 and (TRUE in own or len(set(own)) < len(own)) for own in tests.values())


def _shared_match(causes: Sequence[Cause]) -> Mapping[str, Any]:
    """Return the fields that ``match`` can test, which applies to all paths of ``when``."""
    matches = [cause.match for cause in causes if cause.key == "when" and isinstance(cause.item, str)]
    return matches[0] if matches and all(match == matches[0] for match in matches) else {}


def _has_fields(name: str, fields: Mapping[str, Any]) -> str:
    tests = []
    for key, wanted in fields.items():
        if not key.isidentifier():
            raise Unsupported(f"the field {key} of an event is supported only in an automation with one trigger")
        if isinstance(wanted, dict):
            tests.append(_has_fields(f"{name}.{key}", wanted))
        elif wanted is None:
            tests.append(f"not known({name}.{key})")
        else:
            tests.append(f"holds({name}.{key} == {json.dumps(wanted) if isinstance(wanted, list) else wanted!r})")
    return all_of(tests)


def _fits(test: str) -> bool:
    """Return False for a test that is too large for one expression."""
    text = test.replace("since(", "abs(")
    try:
        Expression(text, sorted(names_in(text)))
    except ExpressionError:
        return False
    return True
