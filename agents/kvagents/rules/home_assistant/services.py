"""Service calls as the values that a step sets, and the events that it sends."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

from kvagents.rules.home_assistant.entities import Entities, entity_ids
from kvagents.rules.home_assistant.lights import light_values
from kvagents.rules.home_assistant.logic import is_group, members
from kvagents.rules.home_assistant.messages import (
    TELEGRAM,
    NeedsHomeAssistant,
    is_allowed,
    notification,
    publication,
    remote_call,
    stays_there,
    telegrams,
)
from kvagents.rules.home_assistant.modbus_writes import WRITES, ModbusWrite
from kvagents.rules.home_assistant.scope import Scope, Step
from kvagents.rules.home_assistant.settings import setting
from kvagents.rules.home_assistant.syntax import (
    Unsupported,
    is_on,
    listed,
    mapping,
    number,
    only,
    require_readable,
    time_of_day,
)
from kvagents.rules.home_assistant.targets import addressed
from kvagents.rules.home_assistant.templates import constant, rendered
from kvagents.rules.home_assistant.timers import timer_step

_SWITCHES: Final = {"light", "switch", "fan", "input_boolean", "siren", "humidifier", "remote"}
_FIXED: Final[dict[str, dict[str, Any]]] = {
    "cover.open_cover": {"": 100},
    "cover.close_cover": {"": 0},
    "cover.stop_cover": {".stop": True},
    "lock.lock": {"": True},
    "lock.unlock": {"": False},
    "valve.open_valve": {"": True},
    "valve.close_valve": {"": False},
    "climate.turn_off": {"": "off"},
    "media_player.turn_on": {".power": True},
    "media_player.turn_off": {".power": False},
    **{f"media_player.media_{part}": {f".{part}": True} for part in ("play", "pause", "stop")},
    **{f"vacuum.{part}": {f".{part}": True} for part in ("start", "pause", "stop")},
    "vacuum.return_to_base": {".dock": True},
}
_MOVES: Final = {"cover.open_cover": False, "cover.close_cover": True}
_SETTERS: Final = {
    "cover.set_cover_position": {"position": ""},
    "cover.set_cover_tilt_position": {"tilt_position": ".current_tilt_position"},
    "valve.set_valve_position": {"position": ".current_position"},
    "fan.set_percentage": {"percentage": ".percentage"},
    "climate.set_temperature": {"hvac_mode": "", "temperature": ".temperature"},
    "climate.set_fan_mode": {"fan_mode": ".fan_mode"},
    "media_player.select_source": {"source": ".source"},
    "climate.set_hvac_mode": {"hvac_mode": ""},
    **{f"{domain}.set_preset_mode": {"preset_mode": ".preset_mode"} for domain in ("climate", "fan")},
    **{f"{domain}.set_value": {"value": ""} for domain in ("number", "input_number", "text", "input_text", "counter")},
    **{f"{domain}.select_option": {"option": ""} for domain in ("select", "input_select")},
}
"""For each key of the data, the attribute of the entity that it sets."""
_UNSETTABLE: Final = ("preset_mode", "humidity", "rgbw_color", "rgbww_color")
"""Attributes that a scene restores, and that no step can set."""
_UNRESTORED: Final = {
    "fan": ("oscillating", "direction"),
    "humidifier": ("mode",),
    "light": ("white", "white_value"),
    "remote": ("current_activity",),
}
"""Attributes that a scene restores too, but without which the rest still makes sense."""
_EFFECTS: Final = {"flash", "profile", "hs_color", "xy_color", "rgbw_color", "rgbww_color", "white"}
"""Options of a light that has no part for them."""
_CYCLES: Final = ("input_select.select_next", "input_select.select_previous")
_STEPPERS: Final = {f"{domain}.{way}" for domain in ("counter", "input_number") for way in ("increment", "decrement")}
_PRESSES: Final = ("button.press", "input_button.press")
_SET_TIME: Final = "input_datetime.set_datetime"
_OTHERS: Final = ("counter.reset", "media_player.volume_set", "timer.start", "timer.cancel", _SET_TIME)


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
    is_notification = service.startswith(("notify.", TELEGRAM)) and service not in scope.entities.given
    is_adopted = any(scope.entities.is_bound(str(entity)) for entity in listed(data.get("entity_id")))
    is_elsewhere = service.startswith(("media_player.", "vacuum.", "remote.")) and not is_adopted
    if (is_notification or is_elsewhere) and is_allowed(service, scope.entities):
        return [remote_call(service, data, scope)]
    if service in WRITES and (step := _modbus_step(service, data, scope)) is not None:
        return [step]
    try:
        return _steps(service, dict(data), scope)
    except Unsupported as error:
        is_foreign = isinstance(error, NeedsHomeAssistant) and stays_there(service, data, scope)
        if not (is_foreign or is_allowed(service, scope.entities)):
            raise
        return [remote_call(service, data, scope)]


def _modbus_step(service: str, data: Mapping[str, Any], scope: Scope) -> Step | None:
    """Translate a write to a hub, if that has moved to this house."""
    write = ModbusWrite.of(service, data)
    if write is None or not scope.entities.is_bound(write.entity):
        return None
    if write.is_coil:
        value = is_on(constant(write.value, scope))
    else:
        value = setting(write.entity, "value", rendered(write.value, scope), scope.entities)
    return {str(scope.entities.path(write.entity)): value}


def _steps(service: str, data: dict[str, Any], scope: Scope) -> list[Step]:
    if service.startswith("notify.") or service in ("persistent_notification.create", TELEGRAM):
        return notification(service, data, scope)
    if service in ("logbook.log", "system_log.write"):
        scope.extras.notes[f"{service} is left out; kv rules trace shows the runs"] = None
        return []
    if service == "mqtt.publish":
        return [publication(data, scope)]
    if service == "knx.send" and scope.entities.tree.has_knx:
        return telegrams(data, scope)
    is_known = service in (*_FIXED, *_SETTERS, *_STEPPERS, *_CYCLES, *_PRESSES, *_OTHERS)
    if not is_known and service.startswith(("automation.", "timer.")):
        raise Unsupported(f"the action {service} is not supported")
    if not (is_known or service.endswith((".turn_on", ".turn_off", ".toggle"))):
        raise NeedsHomeAssistant(service)
    domain = service.partition(".")[0]
    target = {key: data.pop(key) for key in list(data) if key.endswith("_id")}
    if (target := constant(target, scope)) == {"entity_id": []}:  # as an optional input of a blueprint leaves it
        return []
    named = addressed(service, target, scope)
    data = rendered(data, scope)
    is_relative = service.endswith(".toggle") or any(key.startswith("brightness_step") for key in data)
    if is_relative and any(is_group(one, scope.entities) and one[:6] != "group." for one in named):
        raise Unsupported("toggling or dimming a group is not supported")
    found = dict.fromkeys(member for entity in named for member in members(entity, scope.entities))
    own = [one for one in found if domain in ("homeassistant", one.partition(".")[0])]
    if not own:
        raise Unsupported(f"{service} names no entity of its domain")
    return [_step(service, one, data, scope) for one in own]


def _step(service: str, entity: str, data: Mapping[str, Any], scope: Scope) -> Step:
    entities, domain = scope.entities, entity.partition(".")[0]
    service = f"{domain}.{service.partition('.')[2]}"
    if domain == "automation":
        raise Unsupported(f"the action {service} is not supported; kv rules pause suspends a rule")
    if service == "scene.turn_on":
        only(data, service, "transition")
        return _scene(entity, data, scope)
    if domain == "timer" and entity in entities.definitions.staying:
        return remote_call(service, {**data, "entity_id": entity}, scope)
    if domain == "timer":
        return timer_step(service, entity, data, scope)
    if service in _PRESSES:
        only(data, service)
        path = entities.path(entity)
        is_own = entities.is_helper(path)
        return {"event": {str(path): True}} if is_own else {str(path): True}
    if domain == "light":
        if foreign := sorted(data.keys() & _EFFECTS):
            raise NeedsHomeAssistant(service, f"{foreign[0]} in {service}")
        values = light_values(service, entity, data, scope)
    else:
        values = _values(service, entity, data, entities)
    return {str(entities.path(entity + attribute)): value for attribute, value in values.items()}


def _values(service: str, entity: str, data: Mapping[str, Any], entities: Entities) -> dict[str, Any]:
    """The new values by attribute; the empty attribute is the entity's state."""
    if service in _SETTERS:
        only(data, service, *_SETTERS[service])
        if not data.keys() & _SETTERS[service].keys():
            raise Unsupported(f"{service} has no value")
        given = {attribute: (key, data[key]) for key, attribute in _SETTERS[service].items() if key in data}
        return {attribute: setting(entity + attribute, *one, entities) for attribute, one in given.items()}
    if service == _SET_TIME and not entities.definitions.has_date(entity):
        only(data, service, "time")
        hour, minute, second = time_of_day(data.get("time"))
        return {"": f"{hour:02}:{minute:02}" + (f":{second:02}" if second else "")}
    if service == "fan.turn_on" and data:
        return {"": True, **_values("fan.set_percentage", entity, data, entities)}
    if service == "media_player.volume_set":
        only(data, service, "volume_level")
        level = setting(f"{entity}.volume", "volume_level", data.get("volume_level"), entities)
        return {
            ".volume": {"expr": f"round({level['expr']} * 100, 6)"}
            if isinstance(level, dict)
            else round(level * 100, 6)
        }
    only({key: value for key, value in data.items() if key != "cycle" or not is_on(value)}, service)
    parts = entities.tree.adopted.get(entity, {})
    if service in _MOVES and "move" in parts and ("state" not in parts or entities.is_read_only(entity)):
        return {".move": _MOVES[service]}
    if service in _FIXED:
        return _FIXED[service]
    if service in (*_STEPPERS, *_CYCLES, "counter.reset"):
        return {"": _stepped(service, entity, entities)}
    if entity.partition(".")[0] not in _SWITCHES:
        raise NeedsHomeAssistant(service)
    if service.endswith(".toggle"):
        return {"": {"expr": f"not {entities.name(entity)}"}}
    return {"": service.endswith(".turn_on")}


def _stepped(service: str, entity: str, entities: Entities) -> Any:
    given = entities.definitions.helpers.get(entity)
    if given is None:
        raise Unsupported(f"{service} needs the definition of {entity}")
    if service in _CYCLES:
        options = [repr(str(one)) for one in listed(given.get("options"))]
        ordered = options if service.endswith("next") else reversed(options)
        return {"expr": f"next({', '.join([entities.name(entity), *ordered])})"}
    if service == "counter.reset":
        return number(given.get("initial") or 0)
    text = f"{entities.name(entity)} {'+' if service.endswith('increment') else '-'} {number(given.get('step', 1))}"
    for function, keys in (("max", ("min", "minimum")), ("min", ("max", "maximum"))):
        for key in (key for key in keys if given.get(key) is not None):
            text = f"{function}({text}, {number(given[key])})"
    return {"expr": text}


def _scene(scene: str, options: Mapping[str, Any], scope: Scope) -> Step:
    entities = scope.entities
    if entities.is_bound(scene) or scene not in entities.definitions.scenes:
        if options and is_allowed("scene.turn_on", scope.entities):
            raise NeedsHomeAssistant("scene.turn_on")
        if options:
            scope.extras.notes[f"{scene} changes without its transition; --allow scene.turn_on keeps it"] = None
        return {str(entities.path(scene)): True}
    require_readable(entities.definitions.scenes[scene])
    step: Step = {}
    for name, given in mapping(entities.definitions.scenes[scene]).items():
        for entity in members(entity_ids(name)[0], entities):
            saved = given if isinstance(given, dict) else {"state": given}
            for key in _UNRESTORED.get(entity.partition(".")[0], ()):
                if saved.get(key) is not None:
                    scope.extras.notes[f"{scene} does not restore the {key} of {entity}"] = None
            for service, data in _reproduced(entity, saved):
                step |= _step(service, entity, {**data, **options} if entity.startswith("light.") else data, scope)
    if not step:
        raise Unsupported(f"{scene} lists no entities")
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
    keys += [key for key in _UNSETTABLE if key in saved]
    return [(".turn_on", {key: saved[key] for key in keys if key in saved})]
