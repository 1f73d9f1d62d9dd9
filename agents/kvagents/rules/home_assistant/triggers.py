"""Triggers as the causes of rules."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import replace
from itertools import product
from typing import Any, Final

from kvagents.framework.planning.expression import MAX_CHARS
from kvagents.rules.home_assistant.conditions import computed_in_range, solar_time
from kvagents.rules.home_assistant.delays import as_delay, length_of
from kvagents.rules.home_assistant.devices import device_event, state_block
from kvagents.rules.home_assistant.entities import Entities, entity_ids
from kvagents.rules.home_assistant.events import event_causes, message_cause, telegram_causes
from kvagents.rules.home_assistant.first_values import (
    are_silent_contacts,
    is_silent_contact,
    is_silent_sensor,
    is_unasked,
    may_be_alarm,
)
from kvagents.rules.home_assistant.heads import Cause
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
from kvagents.rules.home_assistant.scope import RELAYS, Computed, Scope
from kvagents.rules.home_assistant.syntax import (
    Unsupported,
    is_number,
    listed,
    mapping,
    only,
    seconds,
    time_of_day,
)
from kvagents.rules.home_assistant.templates import PRESENT, constant, template_test
from kvnode.data.text.times import exact_duration

MAX_TIMES: Final = 100
"""The most times of day that a pattern may be spelled out as."""
START: Final = {"becomes": TRUE, "for": "30 s", "initially": "act"}
"""The cause that stands for Home Assistant's start. The delay lets the devices report first."""
_DAY_S: Final = 86_400
_SUN_SENSORS: Final = {"sensor.sun_next_rising": "sunrise", "sensor.sun_next_setting": "sunset"}
_FILTERS: Final = ("to", "from", "not_to", "not_from")
_PRESSED: Final = ("button", "input_button", "event")
TELEGRAM: Final = "telegram"
"""The part of a KNX sensor that has each of its reports, also one that repeats its state."""
Hold = float | str
"""The seconds of a trigger's ``for``, or the expression that computes them."""


def causes(trigger: Mapping[str, Any], scope: Scope) -> Iterator[Cause]:
    """Yield one cause for each entity or time of the trigger."""
    scope = Scope(scope.entities, scope.extras, scope.variables, is_trigger=True, owner=scope.owner)
    entities = scope.entities
    kind = trigger.get("trigger", trigger.get("platform"))
    block = {key: value for key, value in trigger.items() if key not in ("trigger", "platform", "options")}
    block |= mapping(trigger.get("options"))
    block |= {side: None for side in ("from", "to") if block.get(side) == "*"}
    if kind == "device" and "entity_id" in block:
        kind, block = state_block(block, entities, "to")
    hold = length_of(block.get("for", 0), scope)
    if kind == "device":
        yield Cause("when", device_event(block, entities))
    elif kind == "time":
        yield from _times({**block, "at": constant(block.get("at"), scope)}, entities)
    elif kind == "time_pattern":
        yield from _pattern(block)
    elif kind == "sun":
        only(block, "a sun trigger", "event", "offset")
        yield Cause("at", solar_time(block.get("event"), seconds(block.get("offset", 0))))
    elif kind == "template":
        only(block, "a template trigger", "value_template", "for")
        yield _edge(template_test(block.get("value_template"), scope), hold, entities)
    elif kind in ("state", "numeric_state"):
        yield from _of_entities(kind, block, hold, scope)
    elif kind == "event":
        yield from event_causes(block, scope)
    elif kind == "knx.telegram":
        yield from telegram_causes(block, scope)
    elif kind == "mqtt":
        yield message_cause(block, scope)
    elif kind == "homeassistant":
        yield _start(block, scope)
    else:
        raise Unsupported(f"{kind} triggers are not supported" if isinstance(kind, str) else "a trigger has no kind")


def _of_entities(kind: str, block: Mapping[str, Any], hold: Hold, scope: Scope) -> Iterator[Cause]:
    entities = scope.entities
    named = [entities.tree.registry.get(str(one), one) for one in listed(block.get("entity_id"))]
    for entity in subjects({**block, "entity_id": named}):
        for cause in (_state if kind == "state" else _numeric)(block, entity, hold, scope):
            is_change = isinstance(cause.item, str) and not hold
            variables = _state_variables(block, entity, entities, is_change=is_change)
            if "attribute" in block:
                variables = _state_variables({}, entity.rpartition(".")[0], entities, is_change=False)
            yield replace(cause, variables=variables)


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
    return Cause("when", START, variables={"trigger.event": "start"})


def _edge(test: str, hold: Hold, entities: Entities, *, takes_first: bool = False) -> Cause:
    """Build the cause that a test has become true. Of several contacts, one that has never reported counts as off."""
    test = strict(test)
    if not are_silent_contacts(test, entities):
        return _becomes(test, hold, takes_first=takes_first)
    return _becomes(f"holds({test})" if " " in test else test, hold, takes_first=True)


def _becomes(test: str, hold: Hold, *, takes_first: bool = False) -> Cause:
    if len(test) > MAX_CHARS:
        raise Unsupported(f"the condition of a trigger is longer than {MAX_CHARS} characters")
    item = {"becomes": test, **({"for": as_delay(hold)} if hold else {})}
    return Cause("when", item | ({"initially": "act"} if takes_first else {}))


def _clock(hour: int, minute: int, second: int) -> str:
    return f"{hour:02}:{minute:02}:{second:02}".removesuffix(":00")


def _times(block: Mapping[str, Any], entities: Entities) -> list[Cause]:
    only(block, "a time trigger", "at", "weekday")
    days = ",".join(map(str, listed(block.get("weekday"))))
    return [Cause("at", f"{_moment(one, entities)} {days}".strip()) for one in listed(block.get("at"))]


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


def _pattern(block: Mapping[str, Any]) -> list[Cause]:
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
        return [Cause("at", f"every {exact_duration(step_s)}")]
    if len(times) > MAX_TIMES:
        raise Unsupported(f"the time pattern is uneven, and has more than {MAX_TIMES} times a day")
    return [Cause("at", _clock(*time)) for time in times]


def _state(block: Mapping[str, Any], entity: str, hold: Hold, scope: Scope) -> Iterator[Cause]:
    only(block, "a state trigger", "entity_id", "attribute", "from", "to", "not_from", "not_to", "for")
    entities = scope.entities
    if entity == "sun.sun" or is_group(entity, entities) or entities.is_week(entity):
        yield from _two_states(block, entity, hold, scope)
        return
    if any(one in UNKNOWN for key in ("to", "from") for one in listed(block.get(key))):
        yield from _outages(block, entity, hold, scope)
        return
    if entity.startswith("cover.") and not hold and not block.keys() & {*_FILTERS, "attribute"}:
        # Its position is an attribute, whose changes count too.
        yield Cause("when", str(entities.path(entity)), is_change=True)
        if (status := detailed(entity, [], entities)) != entity:
            moves = has_state("value", status, ["opening", "closing"])
            yield Cause("when", str(entities.path(status)), moves, is_change=True)
        return
    states = [*listed(block.get("to")), *listed(block.get("from"))]
    entity = detailed(entity, [*states, *listed(block.get("not_to")), *listed(block.get("not_from"))], entities)
    if entity.partition(".")[0] in _PRESSED and (states or hold or "attribute" in block):
        raise Unsupported(f"{entity} can only trigger on each press")
    new, old = _matches("value", block, "to", entity, scope), _matches("old", block, "from", entity, scope)
    if (new, old) in (("value", "not old"), ("not value", "old")):
        old = TRUE  # a boolean has only one other state
    is_cover = entity.startswith("cover.") and entity.count(".") == 1
    moved = "(old > 0) != (value > 0)" if is_cover else TRUE  # a move between two open positions is not a change
    if not hold:
        yield _change(block, entity, all_of([new, old, moved]), entities)
    elif old == TRUE and block.get("to") is not None:
        takes_first = is_unasked(entity, entities) or is_silent_sensor(entity, entities)
        for state in listed(block["to"]):
            test = has_state(entities.name(entity), entity, state, entities)
            yield _edge(test, hold, entities, takes_first=takes_first)
    elif new == TRUE and len(listed(block.get("from"))) == 1:
        yield _edge(negated(has_state(entities.name(entity), entity, block["from"], entities)), hold, entities)
    elif is_cover:
        raise Unsupported("for on a cover needs a state in to or from")
    else:
        yield _lasting_change(entity, all_of([new, old]), block, hold, scope)


def _change(block: Mapping[str, Any], entity: str, test: str, entities: Entities) -> Cause:
    """Build the cause for a change that passes `test`, and say which first values count as one."""
    names_old = block.get("from") is not None or block.get("not_from") is not None
    if TELEGRAM in entities.tree.adopted.get(entity, ()) and not names_old:
        return Cause("when", str(entities.path(f"{entity}.{TELEGRAM}")), test)
    first = None
    if is_unasked(entity, entities) or (is_silent_sensor(entity, entities) and not names_old):
        first = test
    elif is_silent_contact(entity, entities) and (not names_old or may_be_alarm(entity, entities)):
        first = {"value": test, TRUE: "value or old != null"}.get(test)
    is_change = entity.partition(".")[0] not in _PRESSED
    return Cause("when", str(entities.path(entity)), test, is_change=is_change, first=first)


def _outages(block: Mapping[str, Any], entity: str, hold: Hold, scope: Scope) -> Iterator[Cause]:
    """Build the causes for a trigger that names ``unavailable`` or ``unknown``, which are one state in the tree."""
    old, new = ([one for one in listed(block.get(key)) if one not in UNKNOWN] for key in ("from", "to"))
    is_lost, is_back = len(new) < len(listed(block.get("to"))), len(old) < len(listed(block.get("from")))
    if (is_lost and "from" in block) or (is_back and not old) or block.keys() & {"not_to", "not_from", "attribute"}:
        raise Unsupported(f"this trigger on an outage of {entity} has no equivalent")
    if is_lost:
        yield _becomes(f"not known({scope.entities.name(entity)})", hold)
    else:
        scope.extras.notes[f"{entity} does not trigger it by returning from an outage with its old state"] = None
    if new or old:
        yield from _state({**block, "from": old or None, "to": new or None}, entity, hold, scope)


def _lasting_change(entity: str, test: str, block: Mapping[str, Any], hold: Hold, scope: Scope) -> Cause:
    """Build the cause for a change that passes `test`, and is not followed by another for a while."""
    if test != TRUE and len(listed(block.get("to"))) != 1:
        raise Unsupported("a state trigger with for needs one state in to or in from")
    path = str(scope.entities.path(entity))
    name = scope.helper("trigger", [path, test, hold])
    relay = str(RELAYS / (name,))
    steps = [as_delay(hold), {"event": {relay: True}}]
    scope.extras.rules[name] = {"when": path, "do": steps if test == TRUE else {"if": test, "then": steps}}
    return Cause("when", relay)


def _two_states(block: Mapping[str, Any], entity: str, hold: Hold, scope: Scope) -> Iterator[Cause]:
    """Build the causes for the sun, a group or a schedule, whose states are not values of the tree."""
    pairs = (("on", "off"), ("home", "not_home"), ("open", "closed"), ("above_horizon", "below_horizon"))
    opposite = {one: other for pair in pairs for one, other in (pair, pair[::-1])}
    targets = listed(block.get("to")) or [opposite.get(str(one), one) for one in listed(block.get("from"))]
    if not targets and scope.entities.is_week(entity):
        targets = ["on", "off"]
    if not targets or any(one in UNKNOWN for one in listed(block.get("from"))):
        raise Unsupported(f"a trigger on {entity} needs a state in to or from")
    if any(one not in UNKNOWN for key in ("not_from", "not_to") for one in listed(block.get(key))):
        raise Unsupported(f"not_from and not_to are not supported for {entity}")
    for state in targets:
        yield _edge(is_in(entity, state, scope.entities), hold, scope.entities)


def _matches(name: str, block: Mapping[str, Any], key: str, entity: str, scope: Scope) -> str:
    if block.get(key) is not None:
        return has_state(name, entity, block[key], scope.entities)
    # Unknown values never trigger a rule, so there is no need to exclude them.
    excluded = [one for one in listed(block.get(f"not_{key}")) if one not in UNKNOWN]
    return negated(has_state(name, entity, excluded, scope.entities))


def _numeric(block: Mapping[str, Any], entity: str, hold: Hold, scope: Scope) -> Iterator[Cause]:
    only(block, "a numeric_state trigger", "entity_id", "attribute", "above", "below", "for", "value_template")
    entities = scope.entities
    takes_first = is_silent_sensor(entity, entities)
    if "value_template" in block:
        yield _edge(computed_in_range(entity, block, scope), hold, entities, takes_first=takes_first)
    elif not entity.startswith("sun.") and not all(is_number(block.get(key, 0)) for key in ("above", "below")):
        yield _becomes(_moving_limit(block, entity, scope), hold, takes_first=takes_first)
    elif hold or entity.startswith("sun."):
        yield _becomes(in_range(name_of(entity, entities), block, entities, entity), hold, takes_first=takes_first)
    else:
        inside, before = (in_range(name, block, entities, entity) for name in ("value", "old"))
        first = all_of([inside, f"old == null or {negated(before)}"]) if takes_first else None
        yield Cause("when", str(entities.path(entity)), all_of([inside, negated(before)]), is_change=True, first=first)


def _moving_limit(block: Mapping[str, Any], entity: str, scope: Scope) -> str:
    """Home Assistant compares when the entity changes, but not when its limit does. A value keeps the last result."""
    entities = scope.entities
    inside = in_range(entities.name(entity), block, entities, entity)
    name = scope.helper("range", inside)
    result = {str(RELAYS / (name,)): {"expr": inside}}
    scope.extras.rules[name] = {"when": str(entities.path(entity)), "initially": "act", "do": result}
    return scope.value(RELAYS / (name,), None)
