"""Finds Shelly devices of the second generation and later, and translates their components into entities. Pure.

A Shelly announces nothing but ``true`` at ``PREFIX/online``. :class:`Interviews` asks it by JSON-RPC what it has, and
retains a description below :data:`PREFIX`, so that it is still known while it sleeps.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any, Final, NamedTuple

from kvagents.framework.toolbox.adoption import expiry_of_sleeper
from kvagents.mqtt.discovery import Entity, entity_of, map_in
from kvagents.mqtt.platforms import NotUnderstood
from kvagents.mqtt.platforms.parts import as_map, compact
from kvnode.model.device_classes import MEASUREMENT
from kvnode.model.sources import ALWAYS_CHANGING

PREFIX: Final = "kvnode-discovery/shelly"
PATTERNS: Final = tuple(
    f"mqtt{'.+' * depth}.{end}" for depth in (1, 2, 3) for end in ("online", "kvnode.rpc", "events.rpc")
)
"""The paths of the messages that :class:`Interviews` needs, for prefixes of up to three levels."""
PULSE_S: Final = 5.0
"""A relay that switches itself off sooner than this gives pulses."""
MOST_INTERVIEWS: Final = 1_000
_STATUS, _CONFIG, _INFO = 1, 2, 3
_QUESTIONS: Final = {_INFO: "Shelly.GetDeviceInfo", _CONFIG: "Shelly.GetConfig", _STATUS: "Shelly.GetStatus"}
_INTERNAL: Final = frozenset(
    {"ble", "bthome", "cloud", "eth", "knx", "matter", "modbus", "mqtt", "script", "sys", "ws", "zigbee", "ts", "ui"}
)
_POWER, _ENERGY = ("power", "W"), ("energy", "Wh")
_PHASES: Final = ("", "a_", "b_", "c_", "n_", "total_")
_PHASE: Final = {
    "voltage": ("voltage", "V"), "current": ("current", "A"), "freq": ("frequency", "Hz"), "pf": ("power_factor", ""),
    "act_power": _POWER, "aprt_power": ("apparent_power", "VA"), "total_act_energy": _ENERGY,
    "total_act_ret_energy": _ENERGY,
}  # fmt: skip
_MEASURED: Final = {
    **{f"{phase}{name}": meaning for phase in _PHASES for name, meaning in _PHASE.items()},
    "apower": _POWER, "aenergy.total": _ENERGY, "ret_aenergy.total": _ENERGY, "total_act": _ENERGY,
    "total_act_ret": _ENERGY, "tC": ("temperature", "°C"), "temperature.tC": ("temperature", "°C"),
    "rh": ("humidity", "%"), "lux": ("illuminance", "lx"), "battery.percent": ("battery", "%"), "percent": ("", "%"),
    "counts.total": ("", ""), "rssi": ("signal_strength", "dBm"),
}  # fmt: skip
_NAMES: Final = {
    "apower": "power", "aenergy.total": "energy", "ret_aenergy.total": "returned energy", "freq": "frequency",
    "pf": "power factor", "temperature.tC": "temperature", "battery.percent": "battery", "tC": "", "rh": "", "lux": "",
}  # fmt: skip
_DIAGNOSTIC: Final = frozenset({"temperature.tC", "rssi"})
_PRESSES: Final = ["single_push", "double_push", "triple_push", "long_push"]
_Found = Iterator[tuple[str, str, dict[str, Any]]]
"""The end of the name, the platform and the settings of each entity."""


class Reaction(NamedTuple):
    """A message to publish."""

    topic: str
    payload: str
    retain: bool = False


def _call(prefix: str, method: str, number: int = 0, **params: Any) -> str:
    return compact(
        {"id": number, "src": f"{prefix}/kvnode", "method": method, **({"params": params} if params else {})}
    )


def description_topic(prefix: str) -> str:
    """Return the topic of a device's description."""
    return f"{PREFIX}/{prefix}"


class Interviews:
    """Asks each device that comes online for its model, its names and its components."""

    def __init__(self) -> None:
        self._answers: Final[dict[str, dict[int, Mapping[str, Any]]]] = {}
        self._asked: Final[set[str]] = set()

    @property
    def unanswered(self) -> list[str]:
        """The prefixes of the devices that have not described themselves yet."""
        return list(self._answers)

    def hear(self, topic: str, payload: str) -> list[Reaction]:
        """Handle a message."""
        if topic.endswith("/online"):
            return self._ask(topic.removesuffix("/online")) if payload == "true" else []
        prefix = topic.rsplit("/", 2)[0]
        if prefix not in self._asked and topic.endswith("/events/rpc") and len(self._asked) < MOST_INTERVIEWS:
            return [*self._ask(prefix), *self.hear(topic, payload)]  # its online message may have been cleared
        if prefix not in self._answers:
            return []
        message, answers = as_map(payload) or {}, self._answers[prefix]
        if message.get("method") == "NotifyFullStatus":  # a device on batteries may fall asleep before it answers
            return [
                _description(prefix, {_STATUS: map_in(message, "params"), _INFO: {"id": message.get("src")}, **answers})
            ]
        if message.get("id") in tuple(_QUESTIONS) and topic.endswith("/kvnode/rpc"):
            answers[message["id"]] = map_in(message, "result")
            if answers.get(_STATUS):
                if len(answers) == len(_QUESTIONS):
                    del self._answers[prefix]
                return [_description(prefix, answers)]
        return []

    def _ask(self, prefix: str) -> list[Reaction]:
        if len(self._answers) >= MOST_INTERVIEWS:
            del self._answers[next(iter(self._answers))]
        self._answers[prefix] = {}
        if len(self._asked) < MOST_INTERVIEWS:
            self._asked.add(prefix)
        return [Reaction(f"{prefix}/rpc", _call(prefix, method, number)) for number, method in _QUESTIONS.items()]


def _description(prefix: str, answers: Mapping[int, Mapping[str, Any]]) -> Reaction:
    """Keep only the names of fields and components: the rest changes, or is private, like the network's name."""
    info, config, components = answers.get(_INFO, {}), answers.get(_CONFIG, {}), {}
    for key in answers[_STATUS]:
        status, settings = map_in(answers[_STATUS], key), map_in(config, key)
        fields = [*status, *(f"{name}.{below}" for name in status for below in map_in(status, name))]
        if status.get("pos_control") is False:
            fields = [name for name in fields if name != "current_pos"]
        is_button = key.startswith("input") and "state" in status and status["state"] is None
        kind = settings.get("type") or ("button" if is_button else None)
        components[key] = {"fields": sorted(fields), "name": settings.get("name"), "type": kind}
        if "ct_range" in settings:
            components[key]["ct_range"] = settings["ct_range"]
        delay_s = settings.get("auto_off_delay")
        if settings.get("auto_off") is True and isinstance(delay_s, (int, float)) and delay_s < PULSE_S:
            components[key]["pulses"] = True
        if "wakeup_period" in status:
            components[key]["wakeup_period"] = status["wakeup_period"]
    name = map_in(map_in(config, "sys"), "device").get("name") or info.get("name")
    found = {"prefix": prefix, "id": info.get("id"), "name": name, "model": info.get("model"), "components": components}
    return Reaction(description_topic(prefix), compact(found), retain=True)


def shelly_entities(topic: str, payload: str) -> list[Entity]:
    """Return the entities in a description. Raises NotUnderstood."""
    try:
        return list(_entities(topic, as_map(payload) or {}))
    except (LookupError, TypeError, ValueError, AttributeError):
        raise NotUnderstood("not a description of a Shelly") from None


def _entities(topic: str, description: Mapping[str, Any]) -> Iterator[Entity]:
    prefix, components = description["prefix"], description["components"]
    identifier = description["id"] or prefix
    device = str(description["name"] or prefix.rpartition("/")[2])
    shared: dict[str, Any] = {
        "device": {
            "identifiers": [identifier],
            "name": device,
            "manufacturer": "Shelly",
            "model": description["model"],
        },
        "refresh": [{"topic": f"{prefix}/rpc", "payload": _call(prefix, _QUESTIONS[_STATUS], _STATUS)}],
    }
    system = map_in(components, "sys")
    if "wakeup_period" in system.get("fields", ()):
        shared["expire_after"] = expiry_of_sleeper(system.get("wakeup_period"))
    else:
        shared |= {
            "availability_topic": f"{prefix}/online",
            "payload_available": "true",
            "payload_not_available": "false",
        }
    types = [key.partition(":")[0] for key in components]
    for key, found in components.items():
        component = _Component(prefix, key, found)
        if component.type in _INTERNAL or component.type.endswith("_ui"):
            continue
        name = found["name"] or (component.type if types.count(component.type) == 1 else key.replace(":", " "))
        made = [*component.controls(), *component.sensors()] or [
            ("", f"shelly {component.type}", {"topic": f"{prefix}/rpc"})
        ]
        for end, platform, settings in made:
            own = {"name": f"{name} {end}".strip(), "unique_id": f"{identifier}-{key}-{end}", **shared, **settings}
            yield entity_of(topic, platform, device, key, own)


class _Component:
    def __init__(self, prefix: str, key: str, found: Mapping[str, Any]) -> None:
        self._prefix: Final = prefix
        self._key: Final = key
        self.type, _, number = key.partition(":")
        self._id: Final = int(number or 0)
        self._fields: Final = found["fields"]
        self._kelvins: Final = found.get("ct_range") or (2700, 6500)
        self._is_button: Final = found["type"] == "button"
        self._may_pulse: Final = found.get("pulses", False)
        self._topics: Final = [f"{prefix}/events/rpc", f"{prefix}/kvnode/rpc", f"{prefix}/status/{key}"]

    def _template(self, field: str, expression: str = "x") -> str:
        """Return a template that finds a field, ``x``, in a notification, an answer or a status message."""
        *above, last = field.split(".")
        inside = f"(value_json.params or value_json.result or {{}}).get({self._key!r}, {{}})"
        status = f"{inside} if value_json.src else value_json"
        steps = "".join(f".get({name!r}, {{}})" for name in above)
        return f"{{% set x = ({status}){steps}[{last!r}] %}}{{{{ {expression} if x is defined }}}}"

    def _value(self, field: str) -> dict[str, Any]:
        return {"state_topic": self._topics, "value_template": self._template(field)}

    def _consumed(self) -> str:
        """Return a template for the energy drawn. A Shelly's total also counts the energy that it has returned."""
        returned = self._template("ret_aenergy.total")
        total = self._template("aenergy.total", "(x - (back | float)) | round(3)")
        return f"{{% set back %}}{returned}{{% endset %}}{{% if back %}}{total}{{% endif %}}"

    def _rpc(self, method: str, **params: Any) -> str:
        return _call(self._prefix, method, id=self._id, **params)

    def _rpc_template(self, method: str, params: str) -> str:
        """Return a call with further parameters from a template."""
        return f"{self._rpc(method).removesuffix('}}')}{params} }}}}"

    def controls(self) -> _Found:
        rpc = {"command_topic": f"{self._prefix}/rpc"}
        if self.type == "switch":
            on, off = self._rpc("Switch.Set", on=True), self._rpc("Switch.Set", on=False)
            states: dict[str, Any] = {"state_on": "True", "state_off": "False"}
            if self._may_pulse:  # it may be off again before it is asked, so a command is sent once
                states["optimistic"] = True
            yield "", "switch", {**rpc, **self._value("output"), **states, "payload_on": on, "payload_off": off}
        elif self.type in ("light", "rgb", "rgbw", "cct", "rgbcct"):
            yield "", "light", rpc | self._light()
        elif self.type == "cover":
            yield "", "cover", rpc | self._cover()

    def _light(self) -> dict[str, Any]:
        method = "Light.Set" if self.type == "light" else f"{self.type.upper()}.Set"
        params = (
            ',"on":true{% if brightness %},"brightness":{{ [1, (brightness / 2.55) | round] | max }}{% endif %}'
            '{% if color_temp %},"ct":{{ color_temp }}{% endif %}'
            '{% if red is defined %},"rgb":[{{ red }},{{ green }},{{ blue }}]{% endif %}'
        )
        if self.type == "rgbcct":  # it shows either white or a colour
            params += '{% if color_temp %},"mode":"cct"{% elif red is defined %},"mode":"rgb"{% endif %}'
        found: dict[str, Any] = {
            "schema": "template",
            "state_topic": self._topics,
            "state_template": self._template("output", "('on' if x else 'off')"),
            "brightness_template": self._template("brightness", "(x * 2.55) | round"),
            "command_on_template": self._rpc_template(method, params),
            "command_off_template": self._rpc(method, on=False),
        }
        if "ct" in self._fields:
            found |= {
                "color_temp_template": self._template("ct"),
                "color_temp_kelvin": True,
                "min_kelvin": self._kelvins[0],
                "max_kelvin": self._kelvins[1],
            }
        if "rgb" in self._fields:
            found |= {
                f"{name}_template": self._template("rgb", f"x[{at}]")
                for at, name in enumerate(("red", "green", "blue"))
            }
        return found

    def _cover(self) -> dict[str, Any]:
        found = self._value("state")
        found |= {f"payload_{verb}": self._rpc(f"Cover.{verb.title()}") for verb in ("open", "close", "stop")}
        topic = f"{self._prefix}/rpc"
        if "current_pos" in self._fields:
            found |= {"position_topic": self._topics, "position_template": self._template("current_pos")}
            found |= {
                "set_position_topic": topic,
                "set_position_template": self._rpc_template("Cover.GoToPosition", ',"pos":{{ value }}'),
            }
        if "slat_pos" in self._fields:
            found |= {"tilt_status_topic": self._topics, "tilt_status_template": self._template("slat_pos")}
            found |= {
                "tilt_command_topic": topic,
                "tilt_command_template": self._rpc_template("Cover.GoToPosition", ',"slat_pos":{{ value }}'),
            }
        return found

    def sensors(self) -> _Found:
        booleans = {"payload_on": "True", "payload_off": "False"}
        if self.type == "input" and self._is_button:
            template = (
                f"{{% for e in (value_json.params or {{}}).events "
                f"if e.component == {self._key!r} and e.event in {_PRESSES} %}}"
                '{% if loop.first %}{"event_type": "{{ e.event }}"}{% endif %}{% endfor %}'
            )
            yield "", "event", {"state_topic": self._topics[0], "value_template": template, "event_types": _PRESSES}
        elif self.type == "input" and "state" in self._fields:
            yield "", "binary_sensor", {**self._value("state"), **booleans}
        elif self.type in ("smoke", "flood"):
            device_class = "smoke" if self.type == "smoke" else "moisture"
            yield "", "binary_sensor", {**self._value("alarm"), **booleans, "device_class": device_class}
        for field in self._fields:
            if field in _MEASURED:
                device_class, unit = _MEASURED[field]
                settings = {**self._value(field), "device_class": device_class, "unit_of_measurement": unit}
                if device_class in ALWAYS_CHANGING:
                    settings["state_class"] = MEASUREMENT
                if field == "aenergy.total" and "ret_aenergy.total" in self._fields:
                    settings["value_template"] = self._consumed()
                category = {"entity_category": "diagnostic"} if field in _DIAGNOSTIC else {}
                yield _NAMES.get(field, field), "sensor", settings | category
