"""Writes a tree of actions as the steps of a rule."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterator, Sequence
from typing import Any, Final

from kvagents.framework.planning.fade import FADE
from kvagents.rules.home_assistant.actions import Branch, Item, Loop, Stop, flattened
from kvagents.rules.home_assistant.heads import choice
from kvagents.rules.home_assistant.logic import TRUE, tolerant
from kvagents.rules.home_assistant.scope import CALLS, RELAYS, Scope
from kvagents.rules.home_assistant.syntax import Unsupported
from kvagents.rules.parsing.actions import MAX_STEPS
from kvagents.rules.parsing.values import PLACEHOLDER, expression_texts
from kvnode.core.path import Path

_CALLED: Final = "a service of Home Assistant has changed it"
_SET: Final = "setting it"
Touched = dict[str, str]
"""The paths that have been changed since the last delay, each with the way in which they were."""


def expressions_of(steps: Any) -> Iterator[str]:
    """Yield the expressions in the values, templates, branches and waits of a rule's steps."""
    if isinstance(steps, str):
        yield from filter(None, (*PLACEHOLDER.findall(steps), steps.partition("until ")[2]))
    elif isinstance(steps, list):
        for step in steps:
            yield from expressions_of(step)
    elif steps.keys() & {"if", "choose"}:
        yield steps.get("if", "")
        yield from expressions_of([steps[key] for key in ("then", "choose", "else") if key in steps])
    else:
        yield from expression_texts(list(steps.values()))


def written_by(items: Sequence[Item]) -> set[str]:
    """Return the paths that these items set."""
    paths = {path for item in flattened(items) if isinstance(item, dict) for path in item} - {"event"}
    return paths | {path.removesuffix(f".{FADE}") for path in paths}


class StepWriter:
    """Writes the steps of one rule, whose `causes` are these paths.

    A rule cannot jump, so each round of a loop is a run of its own, which an event from the round before starts.
    """

    def __init__(self, scope: Scope, causes: Collection[str]) -> None:
        self._scope: Final = scope
        self._causes: Final = causes
        self._loops: Final[list[Sequence[Item]]] = []
        self._count = 0
        self.rounds: Final[dict[str, list[Any]]] = {}
        """The steps of each loop, and of all that follows it, by the path of its event."""

    def write(self, items: Sequence[Item]) -> list[Any]:
        """Return the steps. Raises Unsupported."""
        self._count = 0
        return self._steps(items, {})

    def _steps(self, items: Sequence[Item], touched: Touched) -> list[Any]:
        steps: list[Any] = []
        may_join = False
        for index, item in enumerate(items):
            self._count += 1
            if self._count > 10 * MAX_STEPS:
                raise Unsupported(f"it would need more than {MAX_STEPS} steps")
            if isinstance(item, Stop):
                break
            is_dependent = self._check_reads(item, touched)
            if isinstance(item, Loop):
                return [*steps, {"event": {self._loop(items[index:]): True}}]
            if isinstance(item, Branch) and any(isinstance(one, Stop | Loop) for one in flattened([item])):
                return [*steps, self._branch(item, items[index + 1 :], touched)]
            if isinstance(item, Branch):
                steps.append(self._branch(item, [], touched))
            elif isinstance(item, str):
                steps.append(item)
                touched.clear()
            else:
                self._note_changes(item, touched)
                if may_join and not is_dependent and steps[-1].keys().isdisjoint(item):
                    item = steps.pop() | item
                steps.append(item)
            may_join = isinstance(item, dict)
        return steps

    def _branch(self, branch: Branch, rest: Sequence[Item], touched: Touched) -> dict[str, Any]:
        """Write a branch, with the `rest` of the run at the end of each way through it."""
        options = list(branch.options)
        if options[-1][0] != TRUE:
            options.append((TRUE, ()))
        before = dict(touched)
        touched.clear()
        cases = []
        for test, body in options:
            own = dict(before)
            cases.append((tolerant(test, self._scope.entities), self._steps([*body, *rest], own)))
            touched |= own
        return choice(cases)

    def _loop(self, items: Sequence[Item]) -> str:
        """Write the loop with which these items begin, unless that is done, and return the path of its event."""
        is_new = items not in self._loops
        if is_new:
            self._loops.append(items)
        path = str(RELAYS / (self._scope.owner, f"loop_{self._loops.index(items) + 1}"))
        if is_new:
            loop, *rest = items
            assert isinstance(loop, Loop)
            ((test, body),) = loop.options
            self.rounds[path] = self._steps([Branch(((test, (*body, *items)), (TRUE, tuple(rest))))], {})
        return path

    def _check_reads(self, item: Item, touched: Touched) -> bool:
        """Return True if the item reads a helper that was just set. A device would still show its old value."""
        texts = [test for test, _ in item.options] if isinstance(item, Branch) else list(expressions_of(item))
        entities, watched = self._scope.entities, self._scope.extras.watched
        paths = map(str, entities.paths_in(" ".join(texts)).values())
        read = {one for path in paths for one in watched.get(path, [path])} & touched.keys()
        for path in sorted(read):
            if touched[path] == _CALLED or path in self._causes or not entities.is_helper(Path.parse(path)):
                raise Unsupported(f"it reads {path} right after {touched[path]}")
        return bool(read)

    def _note_changes(self, step: dict[str, Any], touched: Touched) -> None:
        entities = self._scope.entities
        for path in written_by([step]):
            source = entities.tree.sources.get(Path.parse(path))
            if path in touched and source is not None and source.kind == "button":
                raise Unsupported(f"it presses {path} twice without a delay")  # one write would replace the other
            touched[path] = _SET
        calls = [data for path, data in step.get("event", {}).items() if path.startswith(f"{CALLS}.")]
        named = tuple(f"{one}." for data in calls for one in re.findall(r"\w+\.\w+", str(data.get("entity_id"))))
        if named:
            touched |= {str(path): _CALLED for entity, path in entities.paths.items() if f"{entity}.".startswith(named)}
