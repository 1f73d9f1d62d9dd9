"""Triggers as the causes of rules."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field, replace
from itertools import product
from typing import Any, Final

from kvagents.rules.home_assistant.conditions import computed_in_range, solar_time
from kvagents.rules.home_assistant.delays import as_delay, length_of
from kvagents.rules.home_assistant.devices import device_event, state_block
from kvagents.rules.home_assistant.entities import Entities, entity_ids, slug
from kvagents.rules.home_assistant.logic import (
    TRUE,
    UNKNOWN,
    all_of,
    detailed,
    has_state,
    in_range,
    is_group,
    is_in,
    name_of,
    negated,
    strict,
    subjects,
)
from kvagents.rules.home_assistant.messages import topic_path
from kvagents.rules.home_assistant.scope import EVENTS, RELAYS, Computed, Extras, Scope, digest
from kvagents.rules.home_assistant.syntax import (
    Unsupported,
    duration,
    is_number,
    listed,
    mapping,
    only,
    seconds,
    time_of_day,
)
from kvagents.rules.home_assistant.templates import PRESENT, constant, template_test
from kvagents.rules.home_assistant.timers import timer_finished

MAX_TIMES: Final = 100
"""The most times of day that a pattern may be spelled out as."""
START: Final = {"while": TRUE, "for": "30 s"}
"""The cause that stands for Home Assistant's start. The delay lets the devices report first."""
_DAY_S: Final = 86_400
_SUN_SENSORS: Final = {"sensor.sun_next_rising": "sunrise", "sensor.sun_next_setting": "sunset"}
_FILTERS: Final = ("to", "from", "not_to", "not_from")
_PRESSED: Final = ("button", "input_button", "event")
_INTERNAL: Final = ("state_changed", "call_service", "homeassistant_start", "homeassistant_started")
"""Events of Home Assistant's own workings, which say nothing about kvnode's."""


@dataclass(frozen=True, slots=True)
class Cause:
    """The attributes that trigger a rule, what its ``if`` must test, and the variables below ``trigger``."""

    attributes: Mapping[str, Any]
    test: str = TRUE
    variables: Mapping[str, Any] = field(default_factory=dict)

    def paths(self, entities: Entities) -> frozenset[str]:
        """Return the paths whose changes or events trigger the rule."""
        if "when" in self.attributes:
            return frozenset([self.attributes["when"]])
        return frozenset(map(str, entities.paths_in(self.attributes.get("while", "")).values()))


def causes(trigger: Mapping[str, Any], entities: Entities, extras: Extras, known: Mapping[str, Any]) -> Iterator[Cause]:
    """One cause for each entity of the trigger. `extras` gets the rules that these causes rely on.

    `known` are the variables that its templates may use.
    """
    scope = Scope(entities, extras, known)
    kind = trigger.get("trigger", trigger.get("platform"))
    block = {key: value for key, value in trigger.items() if key not in ("trigger", "platform", "options")}
    block |= mapping(trigger.get("options"))
    block |= {side: None for side in ("from", "to") if block.get(side) == "*"}
    if kind == "device" and "entity_id" not in block:
        yield Cause({"when": device_event(block, entities)})
        return
    if kind == "device":
        kind, block = state_block(block, scope.entities, "to")
    hold_s = length_of(block.get("for", 0), scope)
    if isinstance(hold_s, str):
        yield from (_held_for(hold_s, cause, scope) for cause in _of_kind(kind, block, 1, scope))
    else:
        yield from _of_kind(kind, block, hold_s, scope)


def _of_kind(kind: Any, block: Mapping[str, Any], hold_s: float, scope: Scope) -> Iterator[Cause]:
    entities = scope.entities
    if kind == "time":
        yield _time({**block, "at": constant(block.get("at"), scope)}, entities)
    elif kind == "time_pattern":
        yield _pattern(block)
    elif kind == "sun":
        only(block, "a sun trigger", "event", "offset")
        yield Cause({"at": solar_time(block.get("event"), seconds(block.get("offset", 0)))})
    elif kind == "template":
        only(block, "a template trigger", "value_template", "for")
        yield _edge(template_test(block.get("value_template"), scope), hold_s)
    elif kind == "event":
        yield from _events(block, scope)
    elif kind in ("state", "numeric_state"):
        named = [entities.tree.registry.get(str(one), one) for one in listed(block.get("entity_id"))]
        for entity in subjects({**block, "entity_id": named}):
            for cause in (_state if kind == "state" else _numeric)(block, entity, hold_s, scope):
                is_change = "when" in cause.attributes and not hold_s
                variables = _state_variables(block, entity, entities, is_change=is_change)
                if "attribute" in block:
                    variables = _state_variables({}, entity.rpartition(".")[0], entities, is_change=False)
                yield replace(cause, variables=variables)
    elif kind == "mqtt":
        yield _message(block, scope)
    elif kind == "homeassistant":
        yield _start(block, scope)
    else:
        raise Unsupported(f"{kind} triggers are not supported")


def _held_for(length: str, cause: Cause, scope: Scope) -> Cause:
    """Replace a cause's ``for`` with a computed delay, which the end of its condition cancels."""
    if "while" not in cause.attributes:
        raise Unsupported("a computed for needs a state in to or from")
    attributes = {key: value for key, value in cause.attributes.items() if key != "for"}
    name = f"held_{digest([attributes, length])}"
    relay = str(RELAYS / (name,))
    scope.extras.rules[name] = {**attributes, "do": [as_delay(length), {"event": {relay: True}}]}
    return replace(cause, attributes={"when": relay})


def _state_variables(block: Mapping[str, Any], entity: str, entities: Entities, *, is_change: bool) -> dict[str, Any]:
    """The old state is at hand only in the rule that the change itself triggers."""
    found: dict[str, Any] = {"trigger.entity_id": entity}
    for side in ("to", "from"):
        prefix = f"trigger.{side}_state"
        title = entities.title(entity)
        found |= {prefix: PRESENT, f"{prefix}.entity_id": entity, f"{prefix}.object_id": entity.partition(".")[2]}
        found |= {f"{prefix}.name": title, f"{prefix}.attributes.friendly_name": title}
        if isinstance(block.get(side), str):
            found[f"{prefix}.state"] = block[side]
    found.setdefault("trigger.to_state.state", Computed(entity=entity))
    if is_change and entity.startswith("event."):
        found["trigger.to_state.attributes.event_type"] = Computed("value", "text")
    if is_change and entity.partition(".")[0] not in ("cover", "person", "device_tracker", *_PRESSED):
        found.setdefault("trigger.from_state.state", Computed(entity, "previous"))
    return found


def _start(block: Mapping[str, Any], scope: Scope) -> Cause:
    only(block, "a homeassistant trigger", "event")
    if block.get("event") != "start":
        raise Unsupported("rules do not stop with Home Assistant")
    scope.extras.notes["the start triggers it once, when it is new: values and timers survive a restart"] = None
    return Cause(START, variables={"trigger.event": "start"})


def _message(block: Mapping[str, Any], scope: Scope) -> Cause:
    only(block, "an mqtt trigger", "topic", "payload", "qos")
    topic = str(constant(block.get("topic", ""), scope))
    scope.extras.notes[f"a retained message on {topic} triggers only if it differs from the one before"] = None
    payload = Computed("value", "text") if "payload" not in block else str(constant(block["payload"], scope))
    test = TRUE if isinstance(payload, Computed) else f"value == {payload!r}"
    return Cause({"when": topic_path(topic)}, test, {"trigger.topic": topic, "trigger.payload": payload})


def _edge(test: str, hold_s: float) -> Cause:
    return _begins(strict(test), hold_s)


def _begins(test: str, hold_s: float) -> Cause:
    return Cause({"while": test, **({"for": duration(hold_s)} if hold_s else {}), "initially": "wait"})


def _clock(hour: int, minute: int, second: int) -> str:
    return f"{hour:02}:{minute:02}:{second:02}".removesuffix(":00")


def _time(block: Mapping[str, Any], entities: Entities) -> Cause:
    only(block, "a time trigger", "at", "weekday")
    days = ",".join(map(str, listed(block.get("weekday"))))
    times = [f"{_moment(one, entities)} {days}".strip() for one in listed(block.get("at"))]
    return Cause({"at": times[0] if len(times) == 1 else times})


def _moment(given: Any, entities: Entities) -> str:
    """Translate a time of day, or an entity that holds a time, with its offset."""
    if not isinstance(given, dict) and not str(given).startswith(("input_datetime.", "sensor.", "time.")):
        return _clock(*time_of_day(given))
    block = given if isinstance(given, dict) else {"entity_id": given}
    only(block, "a time trigger", "entity_id", "offset")
    entity = entity_ids(block.get("entity_id"))[0]
    if entities.definitions.has_date(entity):
        raise Unsupported(f"{entity} has a date; only helpers with a time of day are supported")
    return solar_time(_SUN_SENSORS.get(entity) or entities.path(entity), seconds(block.get("offset", 0)))


def _pattern(block: Mapping[str, Any]) -> Cause:
    """Units above the largest given one match always, and those below it default to zero."""
    only(block, "a time_pattern trigger", "hours", "minutes", "seconds")
    fields = []
    default = "*"
    for key, size in (("hours", 24), ("minutes", 60), ("seconds", 60)):
        text = str(block.get(key, default))
        default = "0" if key in block else default
        digits = text.removeprefix("/")
        if text != "*" and not (digits.isdecimal() and text.startswith("/") <= int(digits) < size):
            raise Unsupported(f"{key}: {text} is not a valid pattern")
        fields.append([int(text)] if text.isdecimal() else range(0, size, 1 if text == "*" else int(digits)))
    times = list(product(*fields))
    step_s = _DAY_S / len(times)
    if len(times) > 1 and all(h * 3600 + m * 60 + s == n * step_s for n, (h, m, s) in enumerate(times)):
        return Cause({"at": f"every {duration(step_s)}"})
    if len(times) > MAX_TIMES:
        raise Unsupported(f"the time pattern is uneven, and has more than {MAX_TIMES} times a day")
    return Cause({"at": [_clock(*time) for time in times]})


def _events(block: Mapping[str, Any], scope: Scope) -> Iterator[Cause]:
    only(block, "an event trigger", "event_type", "event_data")
    match = constant(mapping(block.get("event_data")), scope)
    for event_type in map(str, listed(constant(block.get("event_type"), scope))):
        if event_type == "timer.finished" and match.keys() == {"entity_id"}:
            yield Cause({"when": timer_finished(str(match["entity_id"]), scope)})
            continue
        if event_type in _INTERNAL or event_type.startswith("timer."):
            raise Unsupported(f"the event {event_type} is not supported")
        path = scope.entities.given.get(event_type.lower(), EVENTS / (event_type,))
        # A map in the event may have more fields than the one that it matches.
        variables = {f"trigger.event.data.{key}": one for key, one in match.items() if not isinstance(one, dict)}
        variables |= {"trigger.event.event_type": event_type, "trigger.event.data": Computed("value", "field")}
        yield Cause({"when": str(path), **({"match": match} if match else {})}, variables=variables)


def _state(block: Mapping[str, Any], entity: str, hold_s: float, scope: Scope) -> Iterator[Cause]:
    only(block, "a state trigger", "entity_id", "attribute", "from", "to", "not_from", "not_to", "for")
    entities = scope.entities
    if entity == "sun.sun" or is_group(entity, entities):
        yield from _two_states(block, entity, hold_s, scope)
        return
    if any(one in UNKNOWN for key in ("to", "from") for one in listed(block.get(key))):
        yield from _outages(block, entity, hold_s, scope)
        return
    if entity.startswith("cover.") and not hold_s and not block.keys() & {*_FILTERS, "attribute"}:
        yield Cause({"when": str(entities.path(entity))})  # its position is an attribute, whose changes count too
        if (status := detailed(entity, [], entities)) != entity:
            yield Cause({"when": str(entities.path(status))}, has_state("value", status, ["opening", "closing"]))
        return
    states = [*listed(block.get("to")), *listed(block.get("from"))]
    entity = detailed(entity, [*states, *listed(block.get("not_to")), *listed(block.get("not_from"))], entities)
    path = str(entities.path(entity))
    if entity.partition(".")[0] in _PRESSED and (states or hold_s or "attribute" in block):
        raise Unsupported(f"{entity} can only trigger on each press")
    new, old = _matches("value", block, "to", entity, scope), _matches("old", block, "from", entity, scope)
    if (new, old) in (("value", "not old"), ("not value", "old")):
        old = TRUE  # a boolean has only one other state
    is_cover = entity.startswith("cover.") and entity.count(".") == 1
    moved = "(old > 0) != (value > 0)" if is_cover else TRUE  # a move between two open positions is not a change
    if not hold_s:
        yield Cause({"when": path}, all_of([new, old, moved]))
    elif old == TRUE and block.get("to") is not None:
        for state in listed(block["to"]):
            yield _edge(has_state(entities.name(entity), entity, state, entities), hold_s)
    elif new == TRUE and len(listed(block.get("from"))) == 1:
        yield _edge(negated(has_state(entities.name(entity), entity, block["from"], entities)), hold_s)
    elif is_cover:
        raise Unsupported("for on a cover needs a state in to or from")
    else:
        yield _lasting_change(entity, all_of([new, old]), block, hold_s, scope)


def _outages(block: Mapping[str, Any], entity: str, hold_s: float, scope: Scope) -> Iterator[Cause]:
    """Build the causes for a trigger that names ``unavailable`` or ``unknown``, which are one state in the tree."""
    old, new = ([one for one in listed(block.get(key)) if one not in UNKNOWN] for key in ("from", "to"))
    is_lost, is_back = len(new) < len(listed(block.get("to"))), len(old) < len(listed(block.get("from")))
    if (is_lost and "from" in block) or (is_back and not old) or block.keys() & {"not_to", "not_from", "attribute"}:
        raise Unsupported(f"this trigger on an outage of {entity} has no equivalent")
    if is_lost:
        yield _begins(f"not known({scope.entities.name(entity)})", hold_s)
    else:
        scope.extras.notes[f"{entity} does not trigger it by returning from an outage with its old state"] = None
    if new or old:
        yield from _state({**block, "from": old or None, "to": new or None}, entity, hold_s, scope)


def _lasting_change(entity: str, test: str, block: Mapping[str, Any], hold_s: float, scope: Scope) -> Cause:
    """Build the cause for a change that passes `test`, and is not followed by another for `hold_s`."""
    path = str(scope.entities.path(entity))
    name = f"{slug(entity.partition('.')[2])}_changed_{digest([path, test, hold_s])}"
    relay = RELAYS / (name,)
    if test == TRUE:
        scope.extras.rules[name] = {"when": path, "do": [duration(hold_s), {"event": {str(relay): True}}]}
        return Cause({"when": str(relay)})
    if len(listed(block.get("to"))) != 1:
        raise Unsupported("a state trigger with for needs one state in to or in from")
    scope.extras.rules[name] = {"when": path, "do": {str(relay): {"expr": test}}}
    return _edge(scope.boolean(relay), hold_s)


def _two_states(block: Mapping[str, Any], entity: str, hold_s: float, scope: Scope) -> Iterator[Cause]:
    """Build the causes for the sun or a group, which have no path."""
    pairs = (("on", "off"), ("home", "not_home"), ("open", "closed"), ("above_horizon", "below_horizon"))
    opposite = {one: other for pair in pairs for one, other in (pair, pair[::-1])}
    targets = listed(block.get("to")) or [opposite.get(str(one), one) for one in listed(block.get("from"))]
    if not targets or any(one in UNKNOWN for one in listed(block.get("from"))):
        raise Unsupported(f"a trigger on {entity} needs a state in to or from")
    if any(one not in UNKNOWN for key in ("not_from", "not_to") for one in listed(block.get(key))):
        raise Unsupported(f"not_from and not_to are not supported for {entity}")
    for state in targets:
        yield _edge(is_in(entity, state, scope.entities), hold_s)


def _matches(name: str, block: Mapping[str, Any], key: str, entity: str, scope: Scope) -> str:
    if block.get(key) is not None:
        return has_state(name, entity, block[key], scope.entities)
    # Unknown values never trigger a rule, so there is no need to exclude them.
    excluded = [one for one in listed(block.get(f"not_{key}")) if one not in UNKNOWN]
    return negated(has_state(name, entity, excluded, scope.entities))


def _numeric(block: Mapping[str, Any], entity: str, hold_s: float, scope: Scope) -> Iterator[Cause]:
    only(block, "a numeric_state trigger", "entity_id", "attribute", "above", "below", "for", "value_template")
    entities = scope.entities
    if "value_template" in block:
        yield _edge(computed_in_range(entity, block, scope), hold_s)
    elif not entity.startswith("sun.") and not all(is_number(block.get(key, 0)) for key in ("above", "below")):
        yield _moving_limit(block, entity, hold_s, scope)
    elif hold_s or entity.startswith("sun."):
        yield _edge(in_range(name_of(entity, entities), block, entities, entity), hold_s)
    else:
        inside, before = (in_range(name, block, entities, entity) for name in ("value", "old"))
        yield Cause({"when": str(entities.path(entity))}, all_of([inside, negated(before)]))


def _moving_limit(block: Mapping[str, Any], entity: str, hold_s: float, scope: Scope) -> Cause:
    """Home Assistant compares when the entity changes, but not when its limit does. A value keeps the last result."""
    entities = scope.entities
    path = str(scope.entities.path(entity))
    inside = in_range(entities.name(entity), block, entities, entity)
    name = f"{slug(entity.partition('.')[2])}_range_{digest([path, inside])}"
    last = scope.boolean(RELAYS / (name,))
    target = str(RELAYS / (name,))
    at_first = f"'already' if {inside} else 'outside'"
    later = f"('already' if {last} == 'already' else 'inside') if {inside} else 'outside'"
    are_known = all_of(f"known({one})" for one in entities.paths_in(inside))
    scope.extras.rules[f"{name}_start"] = {"while": are_known, "do": {target: {"expr": at_first}}}
    scope.extras.rules[name] = {"when": path, "do": {target: {"expr": later}}}
    return _edge(f"{last} == 'inside'", hold_s)
