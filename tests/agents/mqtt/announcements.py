"""Discovery messages and states of made-up devices, with at least one entity of each platform and schema."""

from __future__ import annotations

import json
from typing import Any


def _field(name: str) -> str:
    return f"{{{{ value_json.{name} }}}}"


CALL = '{"set": {{ value }} }'
ENTITIES: dict[str, tuple[str, dict[str, Any], Any, dict[str, Any]]] = {
    "meter": (
        "sensor",
        {"dev_cla": "energy", "unit_of_meas": "Wh", "val_tpl": "{{ (value_json.e[0] | float * 2) | round(1) }}"},
        {"e": [750]},
        {"state": 1.5},
    ),
    "porch": ("sensor", {"dev_cla": "temperature", "unit_of_meas": "°F"}, "50", {"state": 10}),
    "version": ("sensor", {"val_tpl": "{{ value | regex_findall_index('v(.*)') }}"}, "v1.10", {"state": "1.10"}),
    "cell": (
        "binary_sensor",
        {"dev_cla": "battery", "val_tpl": _field("low"), "pl_on": True, "pl_off": False},
        {"low": True},
        {"state": True},
    ),
    "relay": (
        "switch",
        {
            "val_tpl": "{% if value_json.on %}1{% else %}0{% endif %}",
            "stat_on": "1",
            "stat_off": "0",
            "pl_on": '{"on":true}',
            "pl_off": '{"on":false}',
        },
        {"on": True},
        {"state": True},
    ),
    "bulb": (
        "light",
        {"schema": "json", "bri_scl": 254, "sup_clrm": ["xy", "color_temp"], "effect": True, "fx_list": ["blink"]},
        {"state": "ON", "brightness": 127, "color_mode": "color_temp", "color_temp": 250, "effect": "blink"},
        {"state": True, "brightness": 50, "colour_temp": 4000, "effect": "blink"},
    ),
    "strip": (
        "light",
        {"schema": "json", "sup_clrm": ["hs"]},
        {"state": "ON", "brightness": 255, "color_mode": "hs", "color": {"h": 120, "s": 100}},
        {"state": True, "brightness": 100, "colour": {"red": 0, "green": 255, "blue": 0}},
    ),
    "spot": (
        "light",
        {
            "schema": "template",
            "stat_tpl": _field("s"),
            "bri_tpl": _field("b"),
            "cmd_on_tpl": "on {{ brightness }} {{ red }} {{ hue }}",
            "cmd_off_tpl": "off",
            **{f"{c}_tpl": _field(f"c.{c}") for c in "rgb"},
        },
        {"s": "on", "b": 51, "c": {"r": 255, "g": 0, "b": 0}},
        {"state": True, "brightness": 20, "colour": {"red": 255, "green": 0, "blue": 0}},
    ),
    "dimmer": (
        "light",
        {
            "stat_val_tpl": _field("s"),
            "bri_stat_t": "~",
            "bri_val_tpl": _field("b"),
            "bri_cmd_t": "~/b",
            "bri_scl": 100,
            "on_cmd_type": "brightness",
            "clr_temp_cmd_t": "~/ct",
            "rgbw_cmd_t": "~/c",
        },
        {"s": "ON", "b": 40},
        {"state": True, "brightness": 40},
    ),
    "blind": (
        "cover",
        {
            "val_tpl": _field("s"),
            "pos_t": "~",
            "pos_tpl": _field("p"),
            "set_pos_t": "~/p",
            "pos_open": 0,
            "pos_clsd": 200,
            "tilt_status_t": "~",
            "tilt_status_tpl": _field("t"),
            "tilt_cmd_t": "~/t",
            "tilt_max": 180,
        },
        {"s": "opening", "p": 50, "t": 90},
        {"state": 75, "tilt": 50, "status": "opening"},
    ),
    "radiator": (
        "climate",
        {
            "modes": ["off", "heat"],
            "mode_stat_t": "~",
            "mode_stat_tpl": _field("m"),
            "mode_cmd_t": "~/m",
            "temp_stat_t": "~",
            "temp_stat_tpl": _field("goal"),
            "temp_cmd_t": "~/goal",
            "temp_cmd_tpl": CALL,
            "curr_temp_t": "~",
            "curr_temp_tpl": _field("t"),
            "pr_modes": ["eco"],
            "pr_mode_cmd_t": "~/p",
            "pr_mode_stat_t": "~",
            "pr_mode_val_tpl": _field("p"),
        },
        {"m": "heat", "goal": 21.5, "t": 19, "p": "eco"},
        {"mode": "heat", "setpoint": 21.5, "temperature": 19, "preset": "eco"},
    ),
    "boiler": (
        "water_heater",
        {"temp_stat_t": "~", "temp_cmd_t": "~/goal", "mode_cmd_t": "~/m"},
        "55",
        {"setpoint": 55},
    ),
    "vent": (
        "fan",
        {
            "stat_val_tpl": _field("s"),
            "pct_stat_t": "~",
            "pct_val_tpl": _field("n"),
            "pct_cmd_t": "~/n",
            "spd_rng_max": 3,
            "osc_cmd_t": "~/o",
        },
        {"s": "ON", "n": 2},
        {"state": True, "speed": 66},
    ),
    "door": ("lock", {"pl_open": "OPEN"}, "LOCKED", {"state": True}),
    "tap": ("valve", {}, "closed", {"state": False}),
    "mixer": ("valve", {"pos": True, "pos_open": 255}, "51", {"state": True, "position": 20}),
    "horn": ("siren", {}, {"state": "OFF"}, {"state": False}),
    "limit": ("number", {"dev_cla": "power", "unit_of_meas": "kW", "max": 10, "cmd_tpl": CALL}, "3", {"state": 3000}),
    "tune": ("select", {"ops": ["1", "long"]}, "long", {"state": "long"}),
    "label": ("text", {}, "hello", {"state": "hello"}),
    "gate": ("button", {"pl_prs": "go"}, "", {}),
    "remote": ("event", {"evt_typ": ["hold"]}, {"event_type": "hold"}, {"state": "hold"}),
    "firmware": (
        "update",
        {"pl_inst": "go"},
        {"installed_version": "1.0", "latest_version": "1.1"},
        {"state": "1.0", "latest": "1.1"},
    ),
    "wall": (
        "device_automation",
        {"atype": "trigger", "type": "action", "stype": "double", "t": "~", "pl": "double"},
        "double",
        {"state": True},
    ),
}
"""By device: the platform, its settings, a state message, and the values of the parts that it gives."""


def text_of(payload: Any) -> str:
    return payload if isinstance(payload, str) else json.dumps(payload)


def announcement(name: str, /, **more: Any) -> tuple[str, str]:
    """Return the topic and payload of a device's discovery message."""
    platform, settings, *_ = ENTITIES[name]
    device = {"name": name, "ids": [name], "mf": "Maker", "mdl": "M1", "sa": "Hall"}
    shared = {"~": f"things/{name}", "stat_t": "~", "cmd_t": "~/set", "name": None, "uniq_id": name, "dev": device}
    return f"homeassistant/{platform}/{name}/{platform}/config", json.dumps(shared | settings | more)
