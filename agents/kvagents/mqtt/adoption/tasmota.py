"""Translates Tasmota's discovery messages, ``config`` and ``sensors``, into entities. Pure."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any, Final

from kvagents.framework.toolbox.adoption import expiry_of_sleeper
from kvagents.mqtt.discovery import Entity, entity_of, map_in
from kvagents.mqtt.platforms import NotUnderstood
from kvagents.mqtt.platforms.parts import as_map
from kvnode.model.device_classes import MEASUREMENT
from kvnode.model.sources import ALWAYS_CHANGING

PREFIX: Final = "tasmota/discovery"
_RELAY, _LIGHT, _SHUTTER = 1, 2, 3
_RGB: Final = 3
"""The number of a light's channels for colour. Up to two more are white."""
_SENSORS: Final = {
    "ApparentPower": ("apparent_power", "VA"), "Battery": ("battery", "%"), "CarbonDioxide": ("carbon_dioxide", "ppm"),
    "Current": ("current", "A"), "Distance": ("distance", "cm"), "eCO2": ("carbon_dioxide", "ppm"),
    "ExportActive": ("energy", "kWh"), "Factor": ("power_factor", ""), "Frequency": ("frequency", "Hz"),
    "Humidity": ("humidity", "%"), "Illuminance": ("illuminance", "lx"), "ImportActive": ("energy", "kWh"),
    "Moisture": ("moisture", "%"), "PM1": ("pm1", "µg/m³"), "PM10": ("pm10", "µg/m³"), "PM2.5": ("pm25", "µg/m³"),
    "Power": ("power", "W"), "ActivePower": ("power", "W"), "ReactivePower": ("reactive_power", "var"),
    "Today": ("energy", "kWh"), "Total": ("energy", "kWh"), "TotalTariff": ("energy", "kWh"), "TVOC": ("", "ppb"),
    "Voltage": ("voltage", "V"), "Weight": ("weight", "kg"), "Yesterday": ("", "kWh"), "Period": ("", "Wh"),
    "Ambient": ("illuminance", "lx"), "CCT": ("", "K"), "CF1": ("", "µg/m³"), "CF10": ("", "µg/m³"),
    "CurrentNeutral": ("current", "A"), "Energy": ("energy", "kWh"), "ExportTariff": ("energy", "kWh"),
    "ExportReactive": ("", "kvarh"), "ImportReactive": ("", "kvarh"), "PhaseAngle": ("", "°"), "CF2.5": ("", "µg/m³"),
}  # fmt: skip
_PRESSES: Final = ["SINGLE", "DOUBLE", "TRIPLE", "QUAD", "PENTA", "HOLD", "CLEAR", "INC_DEC", "INV"]
_Found = Iterator[tuple[str, str, dict[str, Any]]]
"""The key, the platform and the settings of each entity."""


def tasmota_entities(topic: str, config: str, sensors: str | None) -> list[Entity]:
    """Return the entities of a device. Raises NotUnderstood."""
    try:
        device = _Device(as_map(config) or {})
        found = [*device.relays(), *device.inputs(), *device.sensors(map_in(as_map(sensors or "") or {}, "sn"))]
    except (LookupError, TypeError, ValueError, AttributeError, RecursionError):
        raise NotUnderstood("not a discovery message of Tasmota") from None
    return [
        entity_of(topic, platform, device.name, key, {**device.shared, "unique_id": f"{device.mac}_{key}", **settings})
        for key, platform, settings in found
    ]


def _at(*names: str | int) -> str:
    """Return an expression for a field of a message, or of the answer to ``Status 10``. It is empty if missing."""
    expression = "(value_json.StatusSNS or value_json if value_json is mapping else {})"
    for name in names[:-1]:
        expression = f"({expression}[{name!r}] or {{}})"
    return f"{expression}[{names[-1]!r}]"


def _field(*names: str | int) -> str:
    return f"{{{{ {_at(*names)} }}}}"


def _measured(*names: str | int) -> str:
    """Like :func:`_field`. A meter may announce a list of phases, and then report only one number."""
    if names[-1] != 0:
        return _field(*names)
    return f"{{% set x = {_at(*names[:-1])} %}}{{{{ x if x is number else (x or [])[0] }}}}"


def _leaves(value: Any, names: tuple[str | int, ...] = ()) -> Iterator[tuple[str | int, ...]]:
    if isinstance(value, (dict, list)):
        for name, item in value.items() if isinstance(value, dict) else enumerate(value):
            yield from _leaves(item, (*names, name))
    else:
        yield names


class _Device:
    def __init__(self, config: Mapping[str, Any]) -> None:
        self._config: Final = config
        self._options: Final = map_in(config, "so")
        self.mac: Final = str(config["mac"])
        self.name: Final = str(config.get("dn") or config["t"])
        full = config["ft"].replace("%topic%", config["t"]).replace("%id%", self.mac[-6:])
        full = full.replace("%hostname%", config.get("hn", "")).removesuffix("/") + "/"
        self._cmnd, self._stat, self._tele = (full.replace("%prefix%", prefix) for prefix in config["tp"])
        self.shared: Final[dict[str, Any]] = {
            "device": {
                "identifiers": [f"tasmota_{self.mac}"],
                "name": self.name,
                "manufacturer": "Tasmota",
                "model": config.get("md"),
            },
            "refresh": [
                {"topic": f"{self._cmnd}STATE", "payload": ""},
                {"topic": f"{self._cmnd}STATUS", "payload": "10"},
            ],
        }
        if config.get("dslp"):  # a device in deep sleep is offline between its reports
            self.shared["expire_after"] = expiry_of_sleeper(None)
        else:
            self.shared.update(
                availability_topic=f"{self._tele}LWT",
                payload_available=config.get("onln", "Online"),
                payload_not_available=config.get("ofln", "Offline"),
            )

    def _states(self, *commands: str) -> list[str]:
        """Return the topics with the state. With SetOption4, each command is answered at a topic of its own."""
        answers = ("STATE", *commands) if self._options.get("4") else ("RESULT",)
        return [f"{self._tele}STATE", *(f"{self._stat}{name}" for name in answers)]

    def relays(self) -> _Found:
        types, names = self._config.get("rl") or [], self._config.get("fn") or []
        shutter_relays = [number for number, kind in enumerate(types, 1) if kind == _SHUTTER]
        for number in range(1, len(shutter_relays) // 2 + 1):
            yield f"shutter_{number}", "cover", self._shutter(number)
        for number, kind in enumerate(types, 1):
            if kind not in (_RELAY, _LIGHT) or (self._config.get("if") and number > 1):
                continue
            is_light = kind == _LIGHT or self._options.get("30") or self._config.get("if")
            platform, given = "light" if is_light else "switch", names[number - 1] if number <= len(names) else None
            settings = {"name": given or f"{platform} {number}", **self._power(number)}
            if kind == _LIGHT and self._config.get("lt_st"):
                settings |= self._light(number, is_first=number == types.index(_LIGHT) + 1)
            yield f"relay_{number}", platform, settings
        if self._config.get("if"):
            speed = {"state_topic": self._states("FANSPEED"), "value_template": _field("FanSpeed")}
            yield "fan_speed", "number", {**speed, "command_topic": f"{self._cmnd}FanSpeed", "min": 0, "max": 3}

    def _power(self, number: int) -> dict[str, Any]:
        names = [f"POWER{number}", *(["POWER"] if number == 1 else [])]
        off, on = self._config.get("state", ("OFF", "ON"))[:2]
        fields = " or ".join(_at(name) for name in names)
        return {
            "state_topic": list(dict.fromkeys([*self._states("DIMMER"), *(f"{self._stat}{name}" for name in names)])),
            "value_template": f"{{{{ ({fields}) if value_json is mapping else value }}}}",
            "command_topic": f"{self._cmnd}Power{number}",
            "payload_on": on,
            "payload_off": off,
        }

    def _feature(self, feature: str, command: str, template: str) -> dict[str, Any]:
        return {
            f"{feature}_command_topic": f"{self._cmnd}{command}",
            f"{feature}_state_topic": self._states(command.upper()),
            f"{feature}_value_template": template,
        }

    def _light(self, number: int, *, is_first: bool) -> dict[str, Any]:
        channels, command, field = self._config["lt_st"], "Dimmer3" if self._config.get("ty") else "Dimmer", "Dimmer"
        if self._options.get("68"):
            channels, command, field = 1, f"Channel{number}", f"Channel{number}"
        elif channels > _RGB and not self._config.get("lk", 1):  # colour and white are two lights
            channels = _RGB if is_first else channels - _RGB
            command = field = "Dimmer1" if is_first else "Dimmer2"
        found = {**self._feature("brightness", command, _field(field)), "brightness_scale": 100}
        if channels in (2, 5):
            least, most = (200, 380) if self._options.get("82") else (153, 500)
            found |= {**self._feature("color_temp", "CT", _field("CT")), "min_mireds": least, "max_mireds": most}
        if channels >= _RGB:
            found |= self._feature("hs", "HsbColor", "{{ (value_json.HSBColor or '').split(',')[:2] | join(',') }}")
            found["hs_command_template"] = "HsbColor1 {{ hue | round }};HsbColor2 {{ sat | round }}"
            found["hs_command_topic"] = f"{self._cmnd}Backlog0"
        return found

    def _shutter(self, number: int) -> dict[str, Any]:
        options = self._config.get("sho") or []
        is_inverted = number <= len(options) and options[number - 1] & 1
        topics = [f"{self._tele}SENSOR", *(f"{self._stat}{name}" for name in ("RESULT", "SHUTTER", "STATUS10"))]
        found = {
            "name": f"Shutter {number}",
            "command_topic": f"{self._cmnd}Backlog",
            **{f"payload_{verb}": f"Shutter{verb.title()}{number}" for verb in ("open", "close", "stop")},
            "position_topic": topics,
            "position_template": _field(f"Shutter{number}", "Position"),
            "set_position_topic": f"{self._cmnd}ShutterPosition{number}",
            "position_open": 0 if is_inverted else 100,
            "position_closed": 100 if is_inverted else 0,
        }
        tilts = self._config.get("sht") or []
        least, most, duration = tilts[number - 1] if number <= len(tilts) else (0, 0, 0)
        if duration and least != most:
            found |= {
                "tilt_status_topic": topics,
                "tilt_status_template": _field(f"Shutter{number}", "Tilt"),
                "tilt_command_topic": f"{self._cmnd}ShutterTilt{number}",
                "tilt_min": least,
                "tilt_max": most,
            }
        return found

    def inputs(self) -> _Found:
        """Yield the buttons and switches that report their actions instead of working a relay."""
        names, states = self._config.get("swn") or [], list(self._config.get("state") or ())
        inputs = [(f"Button{n}", "BUTTON", n) for n, on in enumerate(self._config.get("btn") or (), 1) if on]
        for number, mode in enumerate(self._config.get("swc") or (), 1):
            if mode >= 0:
                inputs.append(((number <= len(names) and names[number - 1]) or f"Switch{number}", "SWITCH", number))
        for name, kind, number in inputs:
            yield f"{kind.lower()}_{number}", "event", {
                "name": f"{name} action",
                "state_topic": f"{self._stat}{f'{kind}{number}' if self._options.get('4') else 'RESULT'}",
                "value_template": f'{{"event_type": "{_field(name, "Action")}"}}',
                "event_types": [*_PRESSES, *states],
            }  # fmt: skip

    def _switch_state(self, name: str, topics: list[str]) -> dict[str, Any]:
        """A switch reports a change at once as an action, and its state only with the periodic readings."""
        names = self._config.get("swn") or []
        own = [f"SWITCH{names.index(name) + 1}"] if name in names and self._options.get("4") else []
        return {
            "state_topic": [*topics, *(f"{self._stat}{end}" for end in own or ["RESULT"])],
            "value_template": f"{{% set x = {_at(name)} %}}{{{{ x.Action if x is mapping else x }}}}",
        }

    def sensors(self, sample: Mapping[str, Any]) -> _Found:
        topics = [f"{self._tele}SENSOR", f"{self._stat}STATUS10"]
        degrees = ("temperature", f"°{sample.get('TempUnit', 'C')}")
        pressure = ("pressure", sample.get("PressureUnit", "hPa"))
        known = {**_SENSORS, "Temperature": degrees, "DewPoint": degrees, "Pressure": pressure, "SeaPressure": pressure}
        known["Speed"] = ("wind_speed", sample["SpeedUnit"]) if "SpeedUnit" in sample else ("", "")
        states = self._config.get("state", ("OFF", "ON"))
        for names in _leaves(sample):
            last = next(str(name) for name in reversed(names) if isinstance(name, str))
            if names[0] == "Time" or last.endswith("Unit") or last == "Id" or str(names[0]).startswith("Shutter"):
                continue
            words = [str(name + 1) if isinstance(name, int) else name for name in names]
            settings = {"name": " ".join(words), "state_topic": topics, "value_template": _measured(*names)}
            if len(names) == 1 and sample[last] in states[:2]:
                settings |= self._switch_state(last, topics)
                yield "_".join(words), "binary_sensor", {**settings, "payload_off": states[0], "payload_on": states[1]}
            else:
                device_class, unit = known.get(last) or known.get(str(names[:2][-1]), ("", ""))
                if device_class in ALWAYS_CHANGING:
                    settings["state_class"] = MEASUREMENT
                yield "_".join(words), "sensor", {**settings, "device_class": device_class, "unit_of_measurement": unit}
        signal = {"state_topic": self._states(), "value_template": _field("Wifi", "Signal")}
        yield (
            "signal",
            "sensor",
            {**signal, "name": "Signal", "device_class": "signal_strength", "unit_of_measurement": "dBm"},
        )
