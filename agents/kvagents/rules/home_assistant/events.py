"""Triggers on events, MQTT messages and KNX telegrams."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any, Final

from kvagents.rules.home_assistant.heads import Cause
from kvagents.rules.home_assistant.logic import TRUE, all_of, any_of
from kvagents.rules.home_assistant.messages import topic_path
from kvagents.rules.home_assistant.scope import EVENTS, KNX_EVENT, Computed, Scope
from kvagents.rules.home_assistant.syntax import Unsupported, is_on, listed, mapping, only
from kvagents.rules.home_assistant.templates import constant
from kvagents.rules.home_assistant.timers import timer_finished

_INTERNAL: Final = ("state_changed", "call_service", "homeassistant_start", "homeassistant_started")
"""Events of Home Assistant's own workings, which say nothing about kvnode's."""
_TELEGRAMS: Final = {
    "telegramtype": {f"group_value_{one.lower()}": f"GroupValue{one}" for one in ("Write", "Response", "Read")},
    "direction": {"incoming": "Incoming", "outgoing": "Outgoing"},
}
"""For each field of a telegram, the options of a trigger that admit its values."""


def event_causes(block: Mapping[str, Any], scope: Scope) -> Iterator[Cause]:
    """Translate an event trigger."""
    only(block, "an event trigger", "event_type", "event_data")
    match = constant(mapping(block.get("event_data")), scope)
    for event_type in map(str, listed(constant(block.get("event_type"), scope))):
        stays = str(match.get("entity_id")) in scope.entities.definitions.staying
        if event_type == "timer.finished" and match.keys() == {"entity_id"} and not stays:
            yield Cause("when", timer_finished(str(match["entity_id"]), scope))
            continue
        if event_type in _INTERNAL or (event_type.startswith("timer.") and not stays):
            raise Unsupported(f"the event {event_type} is not supported")
        is_own = event_type == "knx_event" and scope.entities.tree.has_knx
        path = scope.entities.given.get(event_type.lower(), KNX_EVENT if is_own else EVENTS / (event_type,))
        # A map in the event may have more fields than the one that it matches.
        variables = {f"trigger.event.data.{key}": one for key, one in match.items() if not isinstance(one, dict)}
        variables |= {"trigger.event.event_type": event_type, "trigger.event.data": Computed("value", "field")}
        if is_own:
            variables.setdefault("trigger.event.data.data", Computed("value.data", "field", first="value.byte"))
        yield Cause("when", str(path), variables=variables, match=match)


def message_cause(block: Mapping[str, Any], scope: Scope) -> Cause:
    """Translate an MQTT trigger."""
    only(block, "an mqtt trigger", "topic", "payload", "qos")
    topic = str(constant(block.get("topic", ""), scope))
    scope.extras.notes["a retained MQTT message triggers only if it differs from the one before"] = None
    payload = Computed("value", "text") if "payload" not in block else str(constant(block["payload"], scope))
    test = TRUE if isinstance(payload, Computed) else f"value == {payload!r}"
    return Cause("when", topic_path(topic), test, {"trigger.topic": topic, "trigger.payload": payload})


def telegram_causes(block: Mapping[str, Any], scope: Scope) -> Iterator[Cause]:
    """Translate the trigger ``knx.telegram``."""
    only(block, "a knx.telegram trigger", "destination", "type", *(key for keys in _TELEGRAMS.values() for key in keys))
    if not scope.entities.tree.has_knx or not listed(block.get("destination")):
        raise Unsupported("a knx.telegram trigger needs a destination, and the section knx")
    tests = []
    for name, options in _TELEGRAMS.items():
        admitted = [value for key, value in options.items() if is_on(block.get(key, True))]
        if len(admitted) < len(options):
            tests.append(any_of(f"value.{name} == {value!r}" for value in admitted))
    variables = {f"trigger.{name}": Computed(f"value.{name}", "field") for name in ("source", *_TELEGRAMS)}
    variables["trigger.payload"] = Computed("value.data", "field", first="value.byte")
    if block.get("type"):
        variables["trigger.value"] = Computed("value.value", "field")
    for address in map(str, listed(block["destination"])):
        scope.extras.knx_events[address] = block.get("type")
        own = {**variables, "trigger.destination": address}
        yield Cause("when", str(KNX_EVENT), all_of(tests), own, {"destination": address})
