"""Service calls that leave the tree: notifications, MQTT messages, and calls that Home Assistant carries out."""

from __future__ import annotations

import re
from collections.abc import Mapping
from fnmatch import fnmatchcase
from typing import Any, Final

from kvagents.framework.toolbox.moved_in import HOME
from kvagents.rules.home_assistant.definitions import HELPERS
from kvagents.rules.home_assistant.entities import Entities, entity_ids
from kvagents.rules.home_assistant.scope import CALLS, KNX_SEND, Scope, Step
from kvagents.rules.home_assistant.syntax import RECIPIENTS, Secret, Unsupported, is_on, listed, only
from kvagents.rules.home_assistant.templates import constant, rendered
from kvagents.rules.home_assistant.texts import as_data, as_text
from kvnode.core.path import Path, PathError

NOTIFY: Final = HOME / ("notify",)
TELEGRAM: Final = "telegram_bot.send_message"
_SERVICE: Final = re.compile(r"[a-z0-9_]+\.[a-z0-9_]+")
_PHONE_COMMANDS: Final = ("clear_notification", "clear_badge", "TTS", "request_location_update", "command_*")
_IMPORTED: Final = ("automation", *HELPERS)
"""Domains whose entities in Home Assistant are not those that the rules use."""
_ONLY_IF_ALLOWED: Final = (
    *("alarm_control_panel", "alarmo", "lock"),  # they guard the house, and must not wait for a permission
    *("knx", "modbus", "mqtt", "group", "scene", "script"),  # the tree takes their place
    *("backup", "cloud", "frontend", "hassio", "homeassistant", "logger", "recorder", "update"),  # its own upkeep
)


class NeedsHomeAssistant(Unsupported):
    """The tree has nothing like this service."""

    def __init__(self, service: str, what: str = "") -> None:
        what = what or f"the action {service}"
        super().__init__(f"{what} needs Home Assistant: run the hass agent with --allow {service}")


def is_allowed(service: str, entities: Entities) -> bool:
    """Return True if a hass agent would call this service."""
    return service.count(".") == 1 and any(fnmatchcase(service, pattern) for pattern in entities.tree.allows)


def stays_there(service: str, data: Mapping[str, Any], scope: Scope) -> bool:
    """Return True if a rule may leave a service to Home Assistant before any hass agent allows it."""
    domain, _, name = service.partition(".")
    if not _SERVICE.fullmatch(service) or name.startswith("reload") or "code" in data:
        return False
    tree = scope.entities.tree
    parts = [tree.adopted.get(str(one), {}) for one in listed(constant(data.get("entity_id"), scope))]
    agents = [tree.sources[one.path].agent for own in parts for one in own.values() if one.path in tree.sources]
    has_moved = any(not agent.startswith(("hass/", "mqtt/")) for agent in agents)
    return not has_moved and (service == "homeassistant.update_entity" or domain not in _ONLY_IF_ALLOWED)


def remote_call(service: str, data: Mapping[str, Any], scope: Scope) -> Step:
    """Build the event that has the hass agent call a service."""
    named = [str(name) for name in listed(constant(data.get("entity_id"), scope))]
    all_stay = bool(named) and all(name in scope.entities.definitions.staying for name in named)
    if not all_stay:
        _refuse_moved(service, named, scope)
    scope.extras.notes[f"Home Assistant carries out {service}, and the rule does not wait for the result"] = None
    return {"event": {str(CALLS / tuple(service.split("."))): as_data(rendered(data, scope), scope.entities)}}


def _refuse_moved(service: str, named: list[str], scope: Scope) -> None:
    """Raise Unsupported for a call that would change the original of what has moved here."""
    for name in (service, *named):
        if name == "input_datetime.set_datetime" or scope.entities.definitions.has_date(name):
            continue  # a helper with a date stays in Home Assistant
        if name.partition(".")[0] in _IMPORTED and (name == service or not scope.entities.is_bound(name)):
            raise Unsupported(f"the action {service} is not supported")


def notification(service: str, data: dict[str, Any], scope: Scope) -> list[Step]:
    """Build an event for each target, at a path of its own."""
    names = entity_ids(constant(data.pop("entity_id", None), scope)) if service == "notify.send_message" else [service]
    only(data, service, "message", "title", "data", "notification_id", *RECIPIENTS)
    targets = [name for key in RECIPIENTS for one in listed(data.get(key)) for name in _recipients(one, scope)]
    texts = {key: as_text(rendered(data.get(key, ""), scope), scope.entities) for key in ("title", "message")}
    if any(fnmatchcase(str(texts["message"]), command) for command in _PHONE_COMMANDS):
        raise NeedsHomeAssistant(service, texts["message"])
    event = {key: text for key, text in texts.items() if text or key == "message"}
    if data.get("data"):
        event["data"] = as_data(rendered(data["data"], scope), scope.entities)
        if priority := _priority(event["data"]):
            event["priority"] = priority
        note = f"the pictures and buttons in the data of {service} appear only if Home Assistant delivers it"
        scope.extras.notes[note] = None
    made = []
    for name in names:
        is_default = name in ("notify.notify", "persistent_notification.create")
        channel = "telegram" if name == TELEGRAM else name.partition(".")[2]
        path = scope.entities.given.get(name, NOTIFY if is_default else NOTIFY / (channel,))
        if not is_default and not targets and service == name and name.startswith("notify."):
            scope.entities.notifiers.add(path)
        for place in [path / (target,) for target in targets] or [path]:
            made.append({"event": {str(place): event if len(event) > 1 else event["message"]}})
    return made


def _recipients(given: Any, scope: Scope) -> list[str]:
    """A secret, such as the id of a chat, goes by its name. The channel that delivers the message has the id."""
    return [given.name] if isinstance(given, Secret) else [str(one) for one in listed(constant(given, scope))]


def _priority(data: Any) -> str | None:
    """Read the urgency in the forms of the companion apps for iOS and Android."""
    if not isinstance(data, dict):
        return None
    push = data["push"] if isinstance(data.get("push"), dict) else {}
    sound = push["sound"] if isinstance(push.get("sound"), dict) else {}
    level = push.get("interruption-level")
    if level == "critical" or sound.get("critical") or data.get("channel") == "alarm_stream":
        return "urgent"
    return "high" if level == "time-sensitive" or data.get("priority") == "high" else None


def telegrams(data: Mapping[str, Any], scope: Scope) -> list[Step]:
    """Translate ``knx.send``. The addresses must be fixed, because the knx agent sends only to those that it lists."""
    only(data, "knx.send", "address", "payload", "type", "response")
    fields = {key: as_data(rendered(data[key], scope), scope.entities) for key in ("payload", "type") if key in data}
    fields |= {"response": True} if is_on(data.get("response", False)) else {}
    addresses = listed(constant(data.get("address"), scope))
    if "payload" not in fields or not addresses:
        raise Unsupported("knx.send needs an address and a payload")
    return [{"event": {str(KNX_SEND): {"address": str(address), **fields}}} for address in addresses]


def topic_path(topic: str) -> str:
    """Return the path of the messages on a topic."""
    if not topic or topic.startswith(("kv/", "$")) or {"+", "#"} & set(topic):
        raise Unsupported(f"the topic {topic!r} is not supported")
    try:
        return str(Path(("mqtt", *topic.split("/"))))
    except PathError as error:
        raise Unsupported(f"the topic {topic!r}: {error}") from None


def publication(data: Mapping[str, Any], scope: Scope) -> Step:
    """Translate ``mqtt.publish``. A retained message is a value, and any other an event."""
    only(data, "mqtt.publish", "topic", "payload", "qos", "retain")
    path = topic_path(str(constant(data.get("topic", ""), scope)))
    payload = rendered(data.get("payload"), scope)
    if isinstance(payload, dict | list):
        raise Unsupported("the payload of mqtt.publish must be text")
    text = "" if payload is None else as_text(payload, scope.entities)
    if not is_on(data.get("retain", False)):
        return {"event": {path: text}}
    if not text:
        raise Unsupported("clearing a retained message is not supported")
    return {path: text}
