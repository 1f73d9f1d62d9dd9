"""The actions that wait for a template or a trigger."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any

from kvagents.rules.home_assistant.conditions import all_hold
from kvagents.rules.home_assistant.delays import as_delay, length_of
from kvagents.rules.home_assistant.entities import entity_ids
from kvagents.rules.home_assistant.logic import TRUE, is_in, negated, strict, words_of
from kvagents.rules.home_assistant.scope import RELAYS, Scope, Step, digest
from kvagents.rules.home_assistant.syntax import Unsupported, blocks, is_template, listed, only
from kvagents.rules.home_assistant.templates import constant, template_test
from kvagents.rules.home_assistant.triggers import START, Cause, causes


def wait_steps(block: Mapping[str, Any], scope: Scope) -> tuple[list[Step | str], str]:
    """Return the steps of a wait, and the test that holds after them unless the wait has timed out."""
    key = "wait_template" if "wait_template" in block else "wait_for_trigger"
    only(block, key, key, "timeout", "continue_on_timeout")
    limit = length_of(block["timeout"], scope) if "timeout" in block else None
    if key == "wait_template":
        test = template_test(block[key], scope.after_delay())
        return [_until(test, limit)], test
    triggers = blocks(block[key])
    if limit is None and len(triggers) == 1 and _is_for_one_state(triggers[0]):
        return _for_state(constant(triggers[0], scope), scope), TRUE
    return _for_triggers(triggers, limit, scope)


def _until(test: str, limit: float | str | None) -> str:
    return f"until {test}" if limit is None else f"{as_delay(limit)} or until {test}"


def _is_for_one_state(trigger: Mapping[str, Any]) -> bool:
    entities, state = listed(trigger.get("entity_id")), trigger.get("to")
    if trigger.get("trigger", trigger.get("platform")) != "state" or len(entities) != 1 or not isinstance(state, str):
        return False
    if trigger.keys() & {"attribute", "not_from"} or is_template(str(trigger.get("for"))):
        return False
    return "from" not in trigger or {str(trigger["from"]), state} == set(words_of(str(entities[0])).values())


def _for_state(trigger: Mapping[str, Any], scope: Scope) -> list[Step | str]:
    """Wait for a change into a state. If the entity is in that state already, it must leave it first."""
    only(trigger, "wait_for_trigger", "trigger", "platform", "entity_id", "to", "for", "from")
    entity, *others = entity_ids(trigger["entity_id"])
    if others:
        raise Unsupported("several entities in wait_for_trigger must be a list")
    reached = {"condition": "state", "entity_id": entity, "state": trigger["to"], "for": trigger.get("for", 0)}
    left = negated(strict(is_in(entity, trigger["to"], scope.entities)))
    return [f"until {left}", f"until {all_hold(reached, replace(scope, lead_s=0.0))}"]


def _for_triggers(
    triggers: Sequence[Mapping[str, Any]], limit: float | str | None, scope: Scope
) -> tuple[list[Step | str], str]:
    """Clear a value, and wait until one of the triggers sets it.

    ``for`` counts only after a change during the wait, so the value is cleared when that time has passed.
    """
    holds = {length_of(trigger.get("for", 0), scope) for trigger in triggers}
    if len(holds) != 1:
        raise Unsupported("wait_for_trigger needs triggers with the same for")
    hold = holds.pop()
    if hold and limit is not None:
        if isinstance(hold, str) or isinstance(limit, str) or hold >= limit:
            raise Unsupported("wait_for_trigger with for needs a fixed timeout that is longer")
        limit -= hold
    known = scope.after_delay().variables
    found = [cause for trigger in triggers for cause in causes(trigger, scope.entities, scope.extras, known)]
    if any(cause.attributes == START for cause in found):
        raise Unsupported("waiting for Home Assistant's start is not supported")
    if any(_may_be_the_start(cause, scope) for cause in found):
        raise Unsupported("waiting for a trigger that also starts the automation is not supported")
    name = f"{scope.owner}_wait_{digest([[cause.attributes, cause.test] for cause in found])}"
    path, relay = RELAYS / (name,), str(RELAYS / (name, "triggered"))
    for number, cause in enumerate(found, 1):
        test = {} if cause.test == TRUE else {"if": cause.test}
        scope.extras.rules[f"{name}_{number}"] = {**cause.attributes, **test, "do": {"event": {relay: True}}}
    scope.extras.rules[name] = {"when": relay, "do": {str(path): True}}
    scope.extras.watched[str(path)] = {one for cause in found for one in cause.paths(scope.entities)}
    fired = scope.boolean(path)
    first = [as_delay(hold)] if hold else []
    return [*first, {str(path): False}, f"until not {fired}", _until(fired, limit)], fired


def _may_be_the_start(cause: Cause, scope: Scope) -> bool:
    """Return True if the change that has started the run could also end the wait."""
    states = [variables.get("trigger.to_state.state") for variables in (cause.variables, scope.variables)]
    differ = all(isinstance(state, str) for state in states) and states[0] != states[1]
    return not differ and not scope.fresh.isdisjoint(cause.paths(scope.entities))
