"""Conditions as expressions."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any, Final

from kvagents.framework.toolbox.text import slug
from kvagents.rules.home_assistant.devices import state_block
from kvagents.rules.home_assistant.logic import (
    DARK,
    FALSE,
    TRUE,
    all_of,
    any_of,
    in_range,
    is_in,
    name_of,
    negated,
    subjects,
    unless,
)
from kvagents.rules.home_assistant.scope import Scope
from kvagents.rules.home_assistant.syntax import (
    Unsupported,
    blocks,
    is_number,
    is_template,
    listed,
    mapping,
    only,
    seconds,
    time_of_day,
)
from kvagents.rules.home_assistant.templates import constant, template_number, template_test
from kvnode.data.text.times import exact_duration

_SINCE: Final = {"sunrise": f"hour >= 12 or not {DARK}", "sunset": f"hour >= 12 and {DARK}"}


def all_hold(given: Any, scope: Scope) -> str:
    """Build the test that all conditions hold."""
    return all_of([_condition(block, scope) for block in blocks(given)])


def _condition(block: Mapping[str, Any], scope: Scope) -> str:
    entities = scope.entities
    kind = block.get("condition") or next((key for key in ("and", "or", "not") if key in block), None)
    if isinstance(kind, list) or is_template(kind):
        return all_hold(kind, scope)
    if kind == "device":
        kind, block = state_block(block, entities, "state")
    if kind in ("and", "or", "not"):
        parts = [_condition(one, scope) for one in blocks(block.get("conditions", block.get(kind)))]
        return all_of(parts) if kind == "and" else any_of(parts) if kind == "or" else unless(any_of(parts), entities)
    if kind == "state":
        only(block, "a state condition", "condition", "entity_id", "attribute", "state", "match", "for")
        join = any_of if block.get("match") == "any" else all_of
        return join(_state(one, block, scope) for one in subjects(block))
    if kind == "numeric_state":
        only(
            block,
            "a numeric_state condition",
            "condition",
            "entity_id",
            "attribute",
            "above",
            "below",
            "value_template",
        )
        if "value_template" in block:
            return all_of(computed_in_range(one, block, scope) for one in subjects(block))
        return all_of(in_range(name_of(one, entities), block, entities, one) for one in subjects(block))
    if kind == "template":
        return template_test(block.get("value_template"), scope)
    if kind == "trigger":
        return TRUE if scope.variables.get("trigger.id") in [str(one) for one in listed(block.get("id"))] else FALSE
    if kind == "time":
        return _time(block)
    if kind == "sun":
        return _sun({**block, "options": {}, **mapping(block.get("options"))}, scope)
    raise Unsupported(f"{kind} conditions are not supported" if isinstance(kind, str) else "a condition has no kind")


def computed_in_range(entity: str, block: Mapping[str, Any], scope: Scope) -> str:
    """Build the test of a ``numeric_state`` with a ``value_template``."""
    if "attribute" in block or not all(is_number(block.get(key, 0)) for key in ("above", "below")):
        raise Unsupported("value_template is supported only with fixed limits, and without attribute")
    return in_range(template_number(block["value_template"], entity, scope), block, scope.entities)


def _state(entity: str, block: Mapping[str, Any], scope: Scope) -> str:
    tests = [is_in(entity, state, scope.entities) for state in listed(block.get("state"))]
    hold_s = seconds(constant(block.get("for", 0), scope))
    if not hold_s:
        return any_of(tests)
    if "attribute" in block:
        raise Unsupported("for is not supported together with attribute")
    return any_of(all_of([test, _has_lasted(entity, test, hold_s, scope)]) for test in tests)


def _has_lasted(entity: str, test: str, hold_s: float, scope: Scope) -> str:
    """Build the test that a state which holds now has held for some time."""
    names = list(scope.entities.paths_in(test))
    if len(names) == 1 and not re.search(r"[<>]|known\(", test):  # any change of the value ends the state
        return f"since({names[0]}) >= {exact_duration(hold_s)}"
    cause = {"while": test, "for": exact_duration(max(hold_s - scope.lead_s, 0))}
    return scope.flag(scope.helper(slug(entity.partition(".")[2]), cause), cause)


def _time(block: Mapping[str, Any]) -> str:
    only(block, "a time condition", "condition", "after", "before", "weekday")
    times = {sign: time_of_day(block[key]) for key, sign in (("after", ">="), ("before", "<")) if key in block}
    parts = [
        f"hour {sign} {hour}" + (f" + {minute}/60" if minute else "") + (f" + {second}/3600" if second else "")
        for sign, (hour, minute, second) in times.items()
    ]
    wraps = len(times) == 2 and times[">="] >= times["<"]
    if times == {"<": (0, 0, 0)}:  # from midnight to midnight
        parts = []
    days = [f"day_of_week == {str(day)!r}" for day in listed(block.get("weekday"))]
    return all_of([any_of(parts) if wraps else all_of(parts), any_of(days) if days else TRUE])


def solar_time(event: Any, offset_s: float) -> str:
    """Format a time such as ``sunset - 20 min``."""
    return f"{event} {'-' if offset_s < 0 else '+'} {exact_duration(abs(offset_s))}" if offset_s else str(event)


def _sun(block: Mapping[str, Any], scope: Scope) -> str:
    only(block, "a sun condition", "condition", "after", "before", "after_offset", "before_offset")
    after, before = (str(block.get(key, "")).lower() for key in ("after", "before"))
    if not {after, before} <= {"", *_SINCE}:
        raise Unsupported("a sun condition takes sunrise or sunset")
    after_s, before_s = (seconds(block.get(key, 0)) for key in ("after_offset", "before_offset"))
    is_night = (after, before) == ("sunset", "sunrise")
    if is_night and not after_s and not before_s and scope.at not in ("sunrise", "sunset"):
        return DARK

    def since(event: str, offset_s: float) -> str:
        if not offset_s:
            return TRUE if scope.at == event else _SINCE[event]
        begin = solar_time(event, offset_s - scope.lead_s)
        name = slug(begin.replace("-", "minus").replace("+", "plus"))
        return scope.flag(f"after__{name}", {"during": f"{begin}..24:00"})

    parts = [since(after, after_s)] if after else []
    parts += [negated(since(before, before_s))] if before else []
    return any_of(parts) if is_night else all_of(parts)
