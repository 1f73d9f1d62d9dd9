"""Lists of actions as trees of steps, delays and branches, with scripts and loops expanded."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any, Final

from kvagents.rules.home_assistant.actions import Step, is_allowed, remote_call, service_of, steps_of, targets
from kvagents.rules.home_assistant.conditions import all_hold
from kvagents.rules.home_assistant.devices import service_block
from kvagents.rules.home_assistant.entities import HOME
from kvagents.rules.home_assistant.logic import FALSE, MAX_NESTING, TRUE, all_of, unless
from kvagents.rules.home_assistant.scope import MAX_ACTIONS, Scope
from kvagents.rules.home_assistant.syntax import (
    Unsupported,
    blocks,
    duration,
    listed,
    mapping,
    number,
    only,
    require_readable,
    seconds,
)
from kvagents.rules.home_assistant.templates import constant, with_variables

SCRIPTS: Final = HOME / ("script",)
"""An event below this path starts a script."""
MAX_REPEATS: Final = 50


@dataclass(frozen=True, slots=True)
class Branch:
    """Alternatives, each with its test. Exactly one of them holds."""

    options: tuple[tuple[str, tuple[Item, ...]], ...]


@dataclass(frozen=True, slots=True)
class Stop:
    """The end of the run."""


Item = Step | str | Branch | Stop
"""Text is a delay."""


def flattened(items: Sequence[Item]) -> Iterator[Item]:
    """Yield all items, also those in branches."""
    for item in items:
        yield item
        if isinstance(item, Branch):
            for _, body in item.options:
                yield from flattened(body)


def waits(items: Sequence[Item]) -> bool:
    """Return True if there is a delay among the items."""
    return any(isinstance(item, str) for item in flattened(items))


def merged(items: Sequence[Item]) -> list[Any]:
    """Join the steps that run together. A final delay keeps the automation from running again, so it needs a step."""
    steps: list[Any] = []
    for item in items:
        if isinstance(item, dict) and steps and isinstance(steps[-1], dict) and not steps[-1].keys() & item.keys():
            steps[-1] = steps[-1] | item
        else:
            steps.append(item)
    return [*steps, {}] if steps and isinstance(steps[-1], str) else steps


def sequence(actions: Any, scope: Scope, *, is_last: bool = False) -> list[Item]:
    """Translate a list of actions. `is_last` says that nothing follows, and that the run cannot be restarted."""
    items: list[Item] = []
    found = blocks(actions)
    for index, block in enumerate(found):
        scope.extras.actions += 1
        if scope.extras.actions > MAX_ACTIONS:
            raise Unsupported(f"it has more than {MAX_ACTIONS} actions")
        if block.keys() & {"condition", "and", "or", "not"}:  # it ends this list, but not the ones around it
            return [*items, *_branch([(block, found[index + 1 :])], [], scope, is_last)]
        if "variables" in block:
            if scope.variables.keys() & mapping(block["variables"]).keys():
                raise Unsupported("changing a variable is not supported")
            scope = with_variables(block["variables"], scope)
            continue
        new = _action(block, scope, is_last and index == len(found) - 1)
        if waits(new):
            scope = scope.after_delay()
        items += new
    return items


def _action(block: Mapping[str, Any], scope: Scope, is_last: bool) -> Sequence[Item]:
    if "delay" in block:
        length_s = seconds(constant(block["delay"], scope))
        return [duration(length_s)] if length_s > 0 else []
    if "if" in block:
        return _branch([(block["if"], block.get("then"))], block.get("else"), scope, is_last)
    if "choose" in block:
        options = [(one.get("conditions"), one.get("sequence")) for one in blocks(block["choose"])]
        return _branch(options, block.get("default"), scope, is_last)
    if "sequence" in block:
        return sequence(block["sequence"], scope, is_last=is_last)
    if "parallel" in block:
        items = [item for one in listed(block["parallel"]) for item in sequence(one, scope)]
        if waits(items):
            raise Unsupported("a delay inside parallel is not supported")
        return items
    if "repeat" in block:
        return _repeat(mapping(block["repeat"]), scope)
    if "stop" in block and not scope.depth:
        return [Stop()]
    if "scene" in block:
        return steps_of("scene.turn_on", {"entity_id": block["scene"]}, scope)
    return _call(service_block(block, scope.entities) if "device_id" in block else block, scope, is_last)


def _branch(options: Sequence[tuple[Any, Any]], default: Any, scope: Scope, is_last: bool) -> Sequence[Item]:
    found, none_before = [], TRUE
    for conditions, actions in (*options, (None, default)):
        own = all_hold(conditions, scope)
        test = all_of([none_before, own])
        if test != FALSE:
            found.append((test, tuple(sequence(actions, scope, is_last=is_last))))
        none_before = all_of([none_before, unless(own, scope.entities)])
    return found[0][1] if len(found) == 1 else [Branch(tuple(found))]


def _repeat(block: Mapping[str, Any], scope: Scope) -> list[Item]:
    only(block, "repeat", "count", "for_each", "sequence")
    values = listed(constant(block.get("for_each"), scope))
    count = int(number(constant(block["count"], scope))) if "count" in block else len(values)
    if count > MAX_REPEATS:
        raise Unsupported(f"more than {MAX_REPEATS} repetitions are not supported")
    items: list[Item] = []
    for index in range(count):
        own = {"repeat.index": index + 1, "repeat.first": index == 0, "repeat.last": index == count - 1}
        own |= {"repeat.item": values[index]} if index < len(values) else {}
        inner = scope.after_delay() if waits(items) else scope
        items += sequence(block.get("sequence"), replace(inner, variables={**inner.variables, **own}))
    return items


def _call(block: Mapping[str, Any], scope: Scope, is_last: bool) -> Sequence[Item]:
    service, data = service_of(block, scope)
    if not service.startswith("script.") or service in ("script.turn_off", "script.toggle", "script.reload"):
        return steps_of(service, data, scope)
    try:
        if service != "script.turn_on":
            return _script(service, data, scope, may_detach=is_last, may_wait=True)
        variables = data.get("variables")
        names = targets(constant({key: value for key, value in data.items() if key != "variables"}, scope))
        return [item for name in names for item in _script(name, variables, scope, may_detach=True, may_wait=False)]
    except Unsupported:
        if not is_allowed(service, scope) or not (is_last or service == "script.turn_on"):
            raise  # a rule cannot wait for the end of a script that runs elsewhere
        return [remote_call(service, data, scope)]


def _script(name: str, variables: Any, scope: Scope, *, may_detach: bool, may_wait: bool) -> Sequence[Item]:
    """Expand a script. One with delays becomes rules of its own if it can, so that all callers share its mode."""
    script = scope.entities.definitions.scripts.get(name)
    if script is None:
        if scope.entities.is_bound(name) and may_detach and not variables:
            return [{str(scope.entities.path(name)): True}]
        raise Unsupported(f"{name} is not defined in the files")
    if scope.depth >= MAX_NESTING:
        raise Unsupported(f"{name} calls itself")
    require_readable(script)
    given = with_variables(variables, scope).variables
    inner = replace(scope, variables={key: given[key] for key in mapping(variables)}, depth=scope.depth + 1)
    defaults = {
        key: one for key, one in mapping(mapping(script).get("variables")).items() if key not in inner.variables
    }
    items = sequence(mapping(script).get("sequence"), with_variables(defaults, inner))
    if not waits(items):
        return items
    if may_detach and not variables:
        scope.extras.scripts[name] = None
        return [{"event": {str(SCRIPTS / (name.partition(".")[2],)): True}}]
    if not may_wait:
        raise Unsupported(f"starting {name} with variables is not supported, because it has a delay")
    scope.extras.notes[f"{name} is part of this rule, so its mode does not apply to other callers"] = None
    return items
