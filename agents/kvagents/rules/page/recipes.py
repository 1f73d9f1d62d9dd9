"""The recipes of the editor: the rule that each makes from its blanks, and the recipe behind a rule. Pure.

``recipes.js`` has the fields for the blanks.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import Any, Final, NamedTuple

import msgspec

from kvagents.rules.page.shapes import Clock, Seconds
from kvnode.model.units import CELSIUS, FAHRENHEIT

AGAIN: Final = "10 min"
"""After this time, a thermostat takes its heater back from a manual change."""
_NOTIFY: Final = "home.notify"
_BANDS: Final = {CELSIUS: 0.3, FAHRENHEIT: 0.5}
"""A thermostat switches this far from its goal."""
_EXTRAS: Final = ("zone", "rank", "paused", "enabled")
"""The attributes that a rule may have beside those of its recipe."""
_UPPER_LIMIT: Final = re.compile(r"temp >=? [-\d.]+( ?°[CF])?")

Entry = dict[str, Any]


def _number(number: float) -> str:
    return f"{round(number, 6):.15g}"


def _light(sensor: str, lamp: str, minutes: float) -> Entry:
    use = {"sensor": sensor, "lamp": lamp}
    linger = f"{_number(minutes)} min"
    return {"use": use, "while": "sensor", "linger": linger, "do": {"lamp": True}, "else": {"lamp": False}}


def _thermostat(temp: str, heater: str, goal: float, unit: str) -> Entry:
    return {
        "use": {"temp": temp, "heater": heater},
        "while": f"temp < {_number(goal - _BANDS[unit or CELSIUS])} {unit}".strip(),
        "until": f"temp > {_number(goal + _BANDS[unit or CELSIUS])} {unit}".strip(),
        "repeat": AGAIN,
        "do": {"heater": True},
        "else": {"heater": False},
    }


def _time_switch(device: str, begin: str, end: str) -> Entry:
    return {"use": {"device": device}, "during": f"{begin}..{end}", "do": {"device": True}, "else": {"device": False}}


def _blind(blind: str, time: str, position: float) -> Entry:
    return {"use": {"blind": blind}, "at": time, "do": {"blind": position}}


def _left_open(door: str, minutes: float, message: str) -> Entry:
    return {
        "use": {"door": door},
        "while": "door",
        "for": f"{_number(minutes)} min",
        "do": {"event": {_NOTIFY: message}},
    }


def _leak(leak: str, valve: str, message: str) -> Entry:
    return {
        "use": {"leak": leak, "valve": valve},
        "level": "safety",
        "while": "leak",
        "do": {"valve": False, "event": {_NOTIFY: {"message": message, "priority": "urgent"}}},
        "else": {"valve": False},
    }


def _goal_of(entry: Entry) -> Entry:
    _, _, limit, *units = entry["while"].split()
    unit = "".join(units)
    return {"goal": round(float(limit) + _BANDS[unit or CELSIUS], 6), "unit": unit}


class _Recipe(NamedTuple):
    """`guess` takes the blanks other than points from a rule, and may fail in any way on another rule."""

    make: Callable[..., Entry]
    guess: Callable[[Entry], Entry]


_RECIPES: Final = {
    "light": _Recipe(_light, lambda entry: {"minutes": float(entry["linger"].split()[0])}),
    "thermostat": _Recipe(_thermostat, _goal_of),
    "time_switch": _Recipe(
        _time_switch, lambda entry: dict(zip(("begin", "end"), entry["during"].split(".."), strict=True))
    ),
    "blind": _Recipe(_blind, lambda entry: {"time": entry["at"], "position": entry["do"]["blind"]}),
    "left_open": _Recipe(
        _left_open, lambda entry: {"minutes": float(entry["for"].split()[0]), "message": entry["do"]["event"][_NOTIFY]}
    ),
    "leak": _Recipe(_leak, lambda entry: {"message": entry["do"]["event"][_NOTIFY]["message"]}),
}
_TYPES: Final[Mapping[str, Any]] = {
    **dict.fromkeys(("begin", "end", "time"), Clock),
    **dict.fromkeys(("goal", "position"), int | float),
    "minutes": Seconds,
}
"""The types of the blanks that are not any text."""


def made_by(name: str, blanks: Mapping[str, Any]) -> Entry:
    """Return the rule that a recipe makes. Raises ValueError."""
    given = {key: msgspec.convert(value, _TYPES.get(key, str)) for key, value in blanks.items()}
    try:
        return _RECIPES[name].make(**given)
    except (KeyError, TypeError):
        raise ValueError(f"there is no recipe {name} with these blanks") from None


def recipe_of(entry: Mapping[str, Any]) -> dict[str, Any] | None:
    """Return the `name` and the `blanks` of the recipe that makes exactly this rule."""
    own = {key: value for key, value in entry.items() if key not in _EXTRAS}
    if limit_of(own) is not None:
        own.setdefault("repeat", AGAIN)  # saving mends a thermostat of release 0.7
    for name, recipe in _RECIPES.items():
        with suppress(AttributeError, LookupError, TypeError, ValueError):
            blanks = own["use"] | recipe.guess(own)
            if made_by(name, blanks) == own:
                return {"name": name, "blanks": blanks}
    return None


def limit_of(entry: Mapping[str, Any]) -> Entry | None:
    """Return the second rule of a thermostat, for a heater that was switched on by hand. Any other rule has none."""
    match entry:
        case {"use": {"temp": temp, "heater": heater}, "until": str(until), "do": {"heater": True}}:
            if _UPPER_LIMIT.fullmatch(until):
                limit = {"use": {"temp": temp, "heater": heater}, "while": f"heater and {until}"}
                limit |= {"for": AGAIN, "repeat": AGAIN, "do": {"heater": False}}
                return limit | {key: entry[key] for key in ("enabled",) if key in entry}
    return None
