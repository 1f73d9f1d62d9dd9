"""Lists of actions as trees of steps, delays and branches, with scripts and loops expanded."""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any, Final

from kvagents.framework.toolbox.moved_in import HOME
from kvagents.rules.home_assistant.blueprints import expanded
from kvagents.rules.home_assistant.conditions import all_hold
from kvagents.rules.home_assistant.delays import as_delay, length_of
from kvagents.rules.home_assistant.devices import service_block
from kvagents.rules.home_assistant.entities import Entities
from kvagents.rules.home_assistant.logic import (
    FALSE,
    MAX_NESTING,
    TRUE,
    unless,
)
from kvagents.rules.home_assistant.messages import is_allowed, remote_call
from kvagents.rules.home_assistant.scope import MAX_ACTIONS, Computed, Scope, Step
from kvagents.rules.home_assistant.services import service_of, steps_of
from kvagents.rules.home_assistant.syntax import (
    Unsupported,
    blocks,
    is_on,
    is_template,
    listed,
    mapping,
    number,
    only,
    require_readable,
)
from kvagents.rules.home_assistant.targets import targets
from kvagents.rules.home_assistant.templates import constant, with_variables
from kvagents.rules.home_assistant.waits import wait_steps

SCRIPTS: Final = HOME / ("script",)
"""An event below this path starts a script."""
MAX_REPEATS: Final = 50
MAX_COUNTED: Final = 20
MIN_ROUND_S: Final = 0.2
"""The rules agent takes faster rounds for a runaway loop."""


@dataclass(frozen=True, slots=True)
class Branch:
    """Alternatives, each with its test. The first that holds is taken."""

    options: tuple[tuple[str, tuple[Item, ...]], ...]


@dataclass(frozen=True, slots=True)
class Loop(Branch):
    """A single alternative that is taken for as long as its test holds."""


@dataclass(frozen=True, slots=True)
class Stop:
    """The end of the run."""


Item = Step | str | Branch | Stop
"""Text is a delay, or a wait for a condition."""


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
            scope = with_variables(block["variables"], scope)
            continue
        if block.keys() & {"wait_template", "wait_for_trigger"}:
            new_steps, completed = wait_steps(block, scope)
            items += new_steps
            scope = _after_wait(scope, completed, has_trigger="wait_for_trigger" in block)
            if "timeout" in block and not is_on(block.get("continue_on_timeout", True)):
                if scope.is_nested:
                    raise Unsupported("continue_on_timeout: false is not supported inside a script")
                items.append(Branch(((completed, ()), (TRUE, (Stop(),)))))
            continue
        # Releases differ in how far such a variable reaches. A loop may also read what its last round has set.
        unclear = {name: Unsupported(f"{name} is set in a branch, and used outside it") for name in _assigned(block)}
        after = replace(scope, variables={**scope.variables, **unclear})
        new = _action(block, after if "repeat" in block else scope, is_last and index == len(found) - 1)
        scope = after
        if waits(new):
            scope = scope.after_delay()
        items += new
    return items


def _after_wait(scope: Scope, completed: str, *, has_trigger: bool) -> Scope:
    own = {"wait.completed": Computed(completed, "boolean")}
    if has_trigger:
        own["wait.trigger"] = Computed(completed, "trigger")
    later = scope.after_delay()
    return replace(later, variables={**later.variables, **own})


def _assigned(actions: Any) -> Iterator[str]:
    """Yield the names of the variables that actions set, at any depth."""
    for block in (one for one in listed(actions) if isinstance(one, dict)):
        yield from mapping(block.get("variables"))
        for key in ("sequence", "then", "else", "choose", "default", "repeat", "parallel"):
            yield from _assigned(block.get(key))


def _action(block: Mapping[str, Any], scope: Scope, is_last: bool) -> Sequence[Item]:
    if "delay" in block:
        length = length_of(block["delay"], scope)
        return [as_delay(length)] if isinstance(length, str) or length > 0 else []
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
    if "stop" in block and not scope.is_nested:
        return [Stop()]
    if "scene" in block:
        return steps_of("scene.turn_on", {"entity_id": block["scene"]}, scope)
    return _by_cases(service_block(block, scope.entities) if "device_id" in block else block, scope, is_last)


def _by_cases(block: Mapping[str, Any], scope: Scope, is_last: bool) -> Sequence[Item]:
    """Translate a call. If its templates choose what a rule cannot, such as the service, each case is a branch."""
    scope = replace(scope, choices=[])
    try:
        return _call(block, scope, is_last)
    except Unsupported:
        if not scope.choices or len(scope.assumed) >= MAX_NESTING:
            raise
    test = scope.choices[0]
    first, second = (replace(scope, assumed={**scope.assumed, test: holds}) for holds in (True, False))
    cases = ((test, first), (TRUE, second))
    return [Branch(tuple((own, tuple(_by_cases(block, inner, is_last))) for own, inner in cases))]


def _branch(options: Sequence[tuple[Any, Any]], default: Any, scope: Scope, is_last: bool) -> Sequence[Item]:
    found = []
    for conditions, actions in (*options, (None, default)):
        test = all_hold(conditions, scope)
        if test != FALSE:
            found.append((test, tuple(sequence(actions, scope, is_last=is_last))))
        if test == TRUE:
            break
    if not any(items for _, items in found):
        return []
    return found[0][1] if len(found) == 1 else [Branch(tuple(found))]


def _repeat(block: Mapping[str, Any], scope: Scope) -> list[Item]:
    if block.keys() & {"while", "until"}:
        return _loop(block, scope)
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


def _loop(block: Mapping[str, Any], scope: Scope) -> list[Item]:
    key = "while" if "while" in block else "until"
    only(block, "repeat", key, "sequence")
    if "repeat.index" in str(block[key]):
        return _counted(block, key, scope, 1)
    later = scope.after_delay()
    later = replace(later, variables={name: one for name, one in later.variables.items() if name[:7] != "repeat."})
    body = sequence(block.get("sequence"), later)
    test = all_hold(block[key], later)
    if not any(isinstance(item, str) and _is_long(item) for item in body):
        raise Unsupported(f"{key} in repeat needs a delay of at least {MIN_ROUND_S} s in each round")
    if key == "while":
        return [Loop(((test, tuple(body)),))]
    return [*body, Loop(((unless(test, scope.entities), tuple(body)),))]


def _counted(block: Mapping[str, Any], key: str, scope: Scope, index: int) -> list[Item]:
    """Unroll a loop whose condition limits the number of its rounds, from this round on."""
    if index > MAX_COUNTED:
        raise Unsupported(f"a loop that counts its rounds can have {MAX_COUNTED} of them")
    own = {name: one for name, one in scope.variables.items() if not name.startswith("repeat.")}
    scope = replace(scope, variables={**own, "repeat.index": index, "repeat.first": index == 1})
    before = all_hold(block[key], scope) if key == "while" else TRUE
    if before == FALSE:
        return []
    body = sequence(block.get("sequence"), scope)
    later = scope.after_delay() if waits(body) else scope
    again = TRUE if key == "while" else unless(all_hold(block[key], later), scope.entities)
    rest = [] if again == FALSE else _counted(block, key, later, index + 1)
    return _only_if(before, [*body, *_only_if(again, rest)])


def _only_if(test: str, items: list[Item]) -> list[Item]:
    return items if test == TRUE or not items else [Branch(((test, tuple(items)),))]


def _is_long(delay: str) -> bool:
    amount, _, unit = delay.partition(" ")
    return unit in ("min", "h") or (unit == "s" and float(amount) >= MIN_ROUND_S)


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
        if not is_allowed(service, scope.entities) or not (is_last or service == "script.turn_on"):
            raise  # a rule cannot wait for the end of a script that runs elsewhere
        return [remote_call(service, data, scope)]


def script_definition(name: str, entities: Entities) -> dict[str, Any]:
    """Return a script that the files define, with its blueprint filled in."""
    script = expanded("script", mapping(entities.definitions.scripts[name]), entities.definitions)
    require_readable(script)
    only(script, name, "sequence", "variables", "fields", "icon", "mode", "max", "max_exceeded", "trace")
    if "sequence" not in script:
        raise Unsupported(f"{name} has no sequence")
    return script


def _script(name: str, variables: Any, scope: Scope, *, may_detach: bool, may_wait: bool) -> Sequence[Item]:
    """Expand a script. One with delays becomes a rule of its own if it can, so that all callers share its mode."""
    if name not in scope.entities.definitions.scripts:
        if scope.entities.is_bound(name) and may_detach and not variables:
            return [{str(scope.entities.path(name)): True}]
        raise Unsupported(f"{name} is not defined in the files")
    if scope.depth >= MAX_NESTING:
        raise Unsupported(f"{name} calls itself")
    script = script_definition(name, scope.entities)
    given = with_variables(variables, scope).variables
    scope = replace(scope, is_nested=scope.is_nested or not (may_detach and may_wait), choices=[])
    inner = replace(scope, variables={key: given[key] for key in mapping(variables)}, depth=scope.depth + 1, assumed={})
    defaults = {key: one for key, one in mapping(script.get("variables")).items() if key not in inner.variables}
    items = sequence(script["sequence"], with_variables(defaults, inner))
    if not waits(items):
        return items
    delays = _time_taken(items, scope.mode) if may_wait else []
    if may_detach and not variables and delays is not None:
        scope.extras.scripts[name] = None
        return [{"event": {str(SCRIPTS / (name.partition(".")[2],)): True}}, *delays]
    if not may_wait:
        raise Unsupported(f"starting {name} with variables is not supported, because it has a delay")
    scope.extras.notes[f"{name} is part of this rule, so its mode does not apply to other callers"] = None
    return items


def _time_taken(script: Sequence[Item], mode: str) -> list[str] | None:
    """Return the delays that keep a caller in this mode busy while a script runs, or None if they are not fixed."""
    if mode == "parallel":
        return []
    if Stop() in flattened(script):
        return None
    delays = [item for item in script if isinstance(item, str)]
    branches = [item for item in script if isinstance(item, Branch)]
    return None if waits(branches) or any("until" in delay or is_template(delay) for delay in delays) else delays
