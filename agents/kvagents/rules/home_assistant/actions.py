"""Service calls as the values that a step sets, and the events that it sends."""

from __future__ import annotations

from collections.abc import Mapping
from fnmatch import fnmatchcase
from typing import Any, Final

from kvagents.rules.home_assistant.definitions import HELPERS
from kvagents.rules.home_assistant.entities import HOME, Entities, entity_ids
from kvagents.rules.home_assistant.logic import is_group, members
from kvagents.rules.home_assistant.scope import CALLS, Computed, Extras, Scope
from kvagents.rules.home_assistant.syntax import Unsupported, is_on, listed, mapping, number, only, require_readable
from kvagents.rules.home_assistant.templates import constant, rendered
from kvnode.core.path import Path, PathError

Step = dict[str, Any]
NOTIFY: Final = HOME / ("notify",)
_SWITCHES: Final = {"light", "switch", "fan", "input_boolean", "siren", "humidifier"}
_FIXED: Final[dict[str, dict[str, Any]]] = {
    "cover.open_cover": {"": 100},
    "cover.close_cover": {"": 0},
    "cover.stop_cover": {".stop": True},
    "lock.lock": {"": True},
    "lock.unlock": {"": False},
    "valve.open_valve": {"": True},
    "valve.close_valve": {"": False},
    "climate.turn_off": {"": "off"},
}
_MOVES: Final = {"cover.open_cover": False, "cover.close_cover": True}
_COLOURS: Final = {
    "red": [255, 0, 0],
    "green": [0, 128, 0],
    "blue": [0, 0, 255],
    "white": [255, 255, 255],
    "yellow": [255, 255, 0],
    "gold": [255, 215, 0],
    "orange": [255, 165, 0],
    "purple": [128, 0, 128],
}
_SETTERS: Final = {
    "cover.set_cover_position": {"position": ""},
    "cover.set_cover_tilt_position": {"tilt_position": ".current_tilt_position"},
    "valve.set_valve_position": {"position": ".current_position"},
    "fan.set_percentage": {"percentage": ".percentage"},
    "climate.set_temperature": {"hvac_mode": "", "temperature": ".temperature"},
    "climate.set_hvac_mode": {"hvac_mode": ""},
    **{f"{domain}.set_preset_mode": {"preset_mode": ".preset_mode"} for domain in ("climate", "fan")},
    **{f"{domain}.set_value": {"value": ""} for domain in ("number", "input_number", "text", "input_text", "counter")},
    **{f"{domain}.select_option": {"option": ""} for domain in ("select", "input_select")},
}
"""For each key of the data, the attribute of the entity that it sets."""
_TEXT_KEYS: Final = ("hvac_mode", "preset_mode", "option", "effect")
_STEPPERS: Final = {f"{domain}.{way}" for domain in ("counter", "input_number") for way in ("increment", "decrement")}
_PRESSES: Final = ("button.press", "input_button.press")
_LIGHT_KEYS: Final = (
    "brightness",
    "brightness_pct",
    "color_temp",
    "color_temp_kelvin",
    "kelvin",
    "rgb_color",
    "effect",
)
_PHONE_COMMANDS: Final = ("clear_notification", "clear_badge", "TTS", "request_location_update", "command_*")
_IMPORTED: Final = ("automation", "timer", *HELPERS)
"""Domains whose entities in Home Assistant are not those that the rules use."""


def steps(actions: Any, entities: Entities) -> list[Any]:
    """Maps of values to set, with durations between them, for actions without branches."""
    from kvagents.rules.home_assistant.sequences import merged, sequence  # which imports this module

    items = sequence(actions, Scope(entities, Extras()))
    if not all(isinstance(item, dict | str) for item in items):
        raise Unsupported("a branch needs rules of its own")
    return merged(items)


def targets(target: Mapping[str, Any]) -> list[str]:
    """The entities that an action addresses."""
    only(target, "a target", "entity_id")
    return entity_ids(target.get("entity_id"))


def service_of(block: Mapping[str, Any], scope: Scope) -> tuple[str, dict[str, Any]]:
    """Return the service of an action, and its data together with its target."""
    keys = ("action", "service", "service_template")
    only(block, "a list of actions", *keys, "target", "entity_id", "data", "data_template")
    service = constant(next((block[key] for key in keys if key in block), None), scope)
    data = {"entity_id": block["entity_id"]} if "entity_id" in block else {}
    for key in ("data", "data_template", "target"):
        data |= mapping(block.get(key))
    return str(service).lower(), data


def steps_of(service: str, data: Mapping[str, Any], scope: Scope) -> list[Step]:
    """Translate a call. One that the tree cannot express goes to Home Assistant, if the hass agent allows that."""
    is_notification = service.startswith("notify.") and service not in scope.entities.given
    if is_notification and is_allowed(service, scope):
        return [remote_call(service, data, scope)]
    try:
        return _steps(service, dict(data), scope)
    except Unsupported:
        if not is_allowed(service, scope):
            raise
        return [remote_call(service, data, scope)]


def is_allowed(service: str, scope: Scope) -> bool:
    """Return True if a hass agent would call this service."""
    return service.count(".") == 1 and any(fnmatchcase(service, pattern) for pattern in scope.entities.tree.allows)


def remote_call(service: str, data: Mapping[str, Any], scope: Scope) -> Step:
    """Build the event that has the hass agent call a service."""
    data = constant(data, scope)
    for name in (service, *map(str, listed(data.get("entity_id")))):
        if name.partition(".")[0] in _IMPORTED and (name == service or not scope.entities.is_bound(name)):
            raise Unsupported(f"the action {service} is not supported")
    return {"event": {str(CALLS / tuple(service.split("."))): data}}


def _steps(service: str, data: dict[str, Any], scope: Scope) -> list[Step]:
    if service.startswith("notify.") or service == "persistent_notification.create":
        return _notification(service, constant(data, scope), scope)
    if service in ("logbook.log", "system_log.write"):
        scope.extras.notes[f"{service} is left out; kv rules trace shows the runs"] = None
        return []
    if service == "mqtt.publish":
        return [_publication(constant(data, scope))]
    is_known = service in (*_FIXED, *_SETTERS, *_STEPPERS, *_PRESSES, "counter.reset")
    if service.startswith(("automation.", "timer.")):
        raise Unsupported(f"the action {service} is not supported")
    if not is_known and not service.endswith((".turn_on", ".turn_off", ".toggle")):
        raise Unsupported(f"the action {service} needs Home Assistant: kv agent run hass --allow {service}")
    if data.pop("transition", 0):
        scope.extras.notes["transition is left out, so the change is immediate"] = None
    target = {key: data.pop(key) for key in list(data) if key.endswith("_id")}
    named, data = targets(constant(target, scope)), rendered(data, scope)
    if service.endswith(".toggle") and any(is_group(one, scope.entities) and one[:6] != "group." for one in named):
        raise Unsupported("toggling a group is not supported")
    found = dict.fromkeys(member for entity in named for member in members(entity, scope.entities))
    domain = service.partition(".")[0]
    made = [_step(service, one, data, scope) for one in found if domain in ("homeassistant", one.partition(".")[0])]
    if not made:
        raise Unsupported(f"{service} names no entity of its domain")
    return made


def _step(service: str, entity: str, data: Mapping[str, Any], scope: Scope) -> Step:
    entities, domain = scope.entities, entity.partition(".")[0]
    service = f"{domain}.{service.partition('.')[2]}"
    if service == "scene.turn_on":
        return _scene(entity, scope)
    if service in _PRESSES:
        path = entities.path(entity)
        return {str(path): True} if path in entities.tree.sources else {"event": {str(path): True}}
    values = _values(service, entity, data, entities)
    return {str(entities.path(entity + attribute)): value for attribute, value in values.items()}


def _values(service: str, entity: str, data: Mapping[str, Any], entities: Entities) -> dict[str, Any]:
    """The new values by attribute; the empty attribute is the entity's state."""
    if service in _SETTERS:
        only(data, service, *_SETTERS[service])
        if not data.keys() & _SETTERS[service].keys():
            raise Unsupported(f"{service} has no value")
        given = {attribute: (key, data[key]) for key, attribute in _SETTERS[service].items() if key in data}
        return {attribute: _setting(entity + attribute, *one, entities) for attribute, one in given.items()}
    if service == "light.turn_on" and data:
        return _light(entity, data, entities)
    if service == "fan.turn_on" and data:
        return {"": True, **_values("fan.set_percentage", entity, data, entities)}
    only(data, service)
    if service in _MOVES and "state" not in entities.tree.adopted.get(entity, ("state",)):  # it has no position
        return {".move": _MOVES[service]}
    if service in _FIXED:
        return _FIXED[service]
    if service in _STEPPERS or service == "counter.reset":
        return {"": _stepped(service, entity, entities)}
    if entity.partition(".")[0] not in _SWITCHES:
        raise Unsupported(f"the action {service} needs Home Assistant: kv agent run hass --allow {service}")
    if service.endswith(".toggle"):
        return {"": {"expr": f"not {entities.name(entity)}"}}
    return {"": service.endswith(".turn_on")}


def _setting(subject: str, key: str, value: Any, entities: Entities) -> Any:
    """Return a text, or a number in the unit of the tree."""
    is_text = key in _TEXT_KEYS or subject.startswith(("text.", "input_text."))
    if not isinstance(value, Computed):
        return str(value) if is_text else entities.to_tree(subject, number(value))
    if value.entity is not None and value.entity.startswith(("input_select.", "select.", "input_text.")) and is_text:
        return {"expr": entities.name(value.entity)}
    if value.entity is not None and value.entity.startswith(("input_number.", "number.", "sensor.")) and not is_text:
        value = Computed(entities.scaled(value.entity, entities.name(value.entity), to_tree=False), "number")
    if value.type != ("text" if is_text else "number"):
        raise Unsupported(f"the template for {key} is not supported")
    return {"expr": value.expression if is_text else entities.scaled(subject, value.expression, to_tree=True)}


def _light(entity: str, data: Mapping[str, Any], entities: Entities) -> dict[str, Any]:
    if str(data.get("color_name")).lower() in _COLOURS:
        data = dict(data)
        data["rgb_color"] = _COLOURS[data.pop("color_name").lower()]
    only(data, "light.turn_on", *_LIGHT_KEYS)
    values: dict[str, Any] = {"": True}
    for key, value in data.items():
        if key.startswith("brightness"):
            level, full = _setting(f"{entity}.brightness", key, value, entities), 255 if key == "brightness" else 100
            if isinstance(level, dict):
                values[""] = {"expr": f"{level['expr']} > 0"}
                values[".brightness"] = {"expr": f"clamp(round({level['expr']} * 100 / {full}), 0, 100)"}
            elif level:
                values[".brightness"] = min(max(round(level * 100 / full), 1), 100)
            else:
                return {"": False}
        elif key == "rgb_color" and len(listed(value)) == 3:
            values[".rgb_color"] = dict(zip(("red", "green", "blue"), map(number, value), strict=True))
        elif key == "effect":
            values[".effect"] = _setting(f"{entity}.effect", key, value, entities)
        elif key == "color_temp":
            values[".color_temp_kelvin"] = int(1_000_000 / max(number(value), 1))
        elif key in ("kelvin", "color_temp_kelvin"):
            values[".color_temp_kelvin"] = _setting(f"{entity}.color_temp_kelvin", key, value, entities)
        elif key == "rgb_color":
            raise Unsupported("rgb_color takes three numbers")
    return values


def _stepped(service: str, entity: str, entities: Entities) -> Any:
    given = entities.definitions.helpers.get(entity)
    if given is None:
        raise Unsupported(f"{service} needs the definition of {entity}")
    if service == "counter.reset":
        return entities.definitions.initial(entity)
    text = f"{entities.name(entity)} {'+' if service.endswith('increment') else '-'} {number(given.get('step', 1))}"
    for function, keys in (("max", ("min", "minimum")), ("min", ("max", "maximum"))):
        for key in (key for key in keys if given.get(key) is not None):
            text = f"{function}({text}, {number(given[key])})"
    return {"expr": text}


def _scene(scene: str, scope: Scope) -> Step:
    entities = scope.entities
    if entities.is_bound(scene) or scene not in entities.definitions.scenes:
        return {str(entities.path(scene)): True}
    require_readable(entities.definitions.scenes[scene])
    step: Step = {}
    for name, given in mapping(entities.definitions.scenes[scene]).items():
        for entity in members(entity_ids(name)[0], entities):
            for service, data in _reproduced(entity, given if isinstance(given, dict) else {"state": given}):
                step |= _step(service, entity, data, scope)
    return step


def _reproduced(entity: str, saved: Mapping[str, Any]) -> list[tuple[str, dict[str, Any]]]:
    """Return the calls that restore a scene's state. The editor saves all attributes, also those that only describe."""
    domain, state = entity.partition(".")[0], saved.get("state")
    saved = {key: value for key, value in saved.items() if value is not None}
    if domain == "cover":
        position = saved.get("current_position", 0 if state == "closed" else 100)
        tilt = [{"tilt_position": saved["current_tilt_position"]}] if "current_tilt_position" in saved else []
        calls = [("cover.set_cover_tilt_position", data) for data in tilt]
        return [("cover.set_cover_position", {"position": position}), *calls]
    if domain in ("select", "input_select", "number", "input_number", "text", "input_text"):
        return [
            (f"{domain}.select_option", {"option": state}) if "select" in domain else (".set_value", {"value": state})
        ]
    if domain == "lock" and state in ("locked", "unlocked"):
        return [(f"lock.{state.removesuffix('ed')}", {})]
    if domain not in _SWITCHES or str(state).lower() not in ("on", "off", "true", "false"):
        raise Unsupported(f"{entity} in a scene is not supported")
    if not is_on(state):
        return [(".turn_off", {})]
    keys = ["brightness", "brightness_pct", "percentage"]
    if saved.get("effect") not in (None, "off", "none", "None"):
        keys.append("effect")
    is_white = saved.get("color_mode") in ("color_temp", "brightness", "onoff")
    colours = ("color_temp_kelvin", "color_temp") if is_white else ("rgb_color", "hs_color", "xy_color", "color_name")
    keys += [key for key in (*colours, "color_temp_kelvin", "color_temp", "kelvin") if key in saved][:1]
    return [(".turn_on", {key: saved[key] for key in keys if key in saved})]


def _notification(service: str, data: dict[str, Any], scope: Scope) -> list[Step]:
    """Each target has a path of its own."""
    names = entity_ids(data.pop("entity_id", None)) if service == "notify.send_message" else [service]
    only(data, service, "message", "title", "data", "notification_id")
    texts = {key: str(data.get(key, "")) for key in ("title", "message")}
    if any(fnmatchcase(texts["message"], command) for command in _PHONE_COMMANDS):
        raise Unsupported(f"{texts['message']} needs Home Assistant: kv agent run hass --allow {service}")
    if data.get("data"):
        scope.extras.notes[f"the data of {service} is left out; only title and message are sent"] = None
    made = []
    for name in names:
        is_default = name in ("notify.notify", "persistent_notification.create")
        path = scope.entities.given.get(name, NOTIFY if is_default else NOTIFY / (name.partition(".")[2],))
        made.append({"event": {str(path): texts if texts["title"] else texts["message"]}})
    return made


def _publication(data: Mapping[str, Any]) -> Step:
    only(data, "mqtt.publish", "topic", "payload", "qos", "retain")
    topic, payload = str(data.get("topic", "")), data.get("payload")
    if not topic or topic.startswith(("kv/", "$")) or {"+", "#"} & set(topic):
        raise Unsupported(f"the topic {topic!r} is not supported")
    if isinstance(payload, dict | list):
        raise Unsupported("the payload of mqtt.publish must be text")
    try:
        path = str(Path(("mqtt", *topic.split("/"))))
    except PathError as error:
        raise Unsupported(f"the topic {topic!r}: {error}") from None
    text = "" if payload is None else str(payload)
    if not is_on(data.get("retain", False)):
        return {"event": {path: text}}
    if not text:
        raise Unsupported("clearing a retained message is not supported")
    return {path: text}
