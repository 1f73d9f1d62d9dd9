"""The basic forms of Home Assistant's configuration: lists, durations, times of day."""

from __future__ import annotations

import re
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any, Final

from kvnode.data.text.yamlout import to_flow

UNITS_S: Final = {"days": 86_400, "hours": 3_600, "minutes": 60, "seconds": 1, "milliseconds": 0.001}
_CLOCK: Final = re.compile(r"([+-]?)(\d{1,6}):(\d\d?)(?::(\d\d?(?:\.\d+)?))?")
_NUMBER: Final = re.compile(r"[+-]?(\d{1,15}(\.\d+)?|\.\d+)")
_MAX_SHOWN: Final = 60
RECIPIENTS: Final = ("target", "chat_id")
_WITHOUT_EFFECT: Final = {"alias", "id", "enabled", "metadata", "description", "note", "continue_on_error"}


class Unsupported(Exception):
    """The rule language cannot express this. The message is for the report."""


@dataclass(frozen=True, slots=True)
class Unreadable:
    """Stands for a part of a file that could not be read, such as a secret."""

    reason: str


@dataclass(frozen=True, slots=True)
class Secret(Unreadable):
    """Stands for ``!secret name``."""

    name: str


@dataclass(frozen=True, slots=True)
class Input(Unreadable):
    """Stands for ``!input name`` in a blueprint."""

    name: str


def shown(value: Any) -> str:
    """Format a part of the configuration for the report, in one short line of YAML."""
    text = " ".join((f"'{value}'" if isinstance(value, str) else to_flow(_described(value))).split())
    return text if len(text) <= _MAX_SHOWN else f"{text[: _MAX_SHOWN - 3]}..."


def _described(value: Any) -> Any:
    if isinstance(value, dict):
        return {str(key): _described(item) for key, item in value.items()}
    if isinstance(value, list):
        return [_described(item) for item in value]
    if isinstance(value, Unreadable):
        return "something unreadable"
    return value if isinstance(value, str | int | float | None) else "the result of a template"


def require_readable(value: Any) -> None:
    """Refuse a definition that has an unreadable part. A message's recipient may be a secret: its name is enough."""
    if isinstance(value, Unreadable):
        raise Unsupported(value.reason)
    if isinstance(value, dict):
        for key, item in value.items():
            require_readable([one for one in listed(item) if not (key in RECIPIENTS and isinstance(one, Secret))])
    elif isinstance(value, list):
        for item in value:
            require_readable(item)


def is_template(value: Any) -> bool:
    """Return True for text that Home Assistant renders."""
    return isinstance(value, str) and ("{{" in value or "{%" in value)


def listed(value: Any) -> list[Any]:
    """A list, where a single item may stand for a list of one."""
    return [] if value is None else value if isinstance(value, list) else [value]


def mapping(value: Any) -> dict[str, Any]:
    """A map, which may be left out."""
    if isinstance(value, Unreadable):
        raise Unsupported(value.reason)
    if not isinstance(literal(value), dict | None):
        raise Unsupported(f"expected a map, not {shown(value)}")
    return value or {}


def blocks(value: Any) -> list[dict[str, Any]]:
    """The triggers, conditions or actions that are enabled."""
    given = ({"condition": "template", "value_template": one} if is_template(one) else one for one in listed(value))
    return [block for block in map(mapping, given) if is_on(block.get("enabled", True))]


def is_on(value: Any) -> bool:
    """A boolean in any of its spellings."""
    return str(literal(value)).lower() not in {"false", "off", "no", "disable", "0"}


def only(block: Mapping[str, Any], what: str, *known: str) -> None:
    """Refuse any other key, since it would change the meaning."""
    for key, value in block.items():
        if key not in known and key not in _WITHOUT_EFFECT and value not in ({}, []):
            hint = "; use entity_id" if key.endswith("_id") else ""
            raise Unsupported(f"{key} in {what} is not supported{hint}")


def literal(value: Any) -> Any:
    """The value, unless it is a template."""
    if is_template(value):
        raise Unsupported(f"a template is not supported here: {shown(value)}")
    return value


def is_number(value: Any) -> bool:
    """Return whether the value is a number, with or without quotes."""
    return _NUMBER.fullmatch(str(value)) is not None


def number(value: Any) -> float:
    """A number, with or without quotes."""
    if not is_number(literal(value)):
        raise Unsupported(f"expected a number, not {shown(value)}")
    return float(value) if "." in str(value) else int(value)


def seconds(value: Any) -> float:
    """A duration: seconds, HH:MM, HH:MM:SS, or a map of units."""
    if isinstance(value, dict):
        only(value, "a duration", *UNITS_S)
        return sum(number(value.get(unit, 0)) * size for unit, size in UNITS_S.items())
    if found := _CLOCK.fullmatch(str(value)):
        total = int(found[2]) * 3600 + int(found[3]) * 60 + float(found[4] or 0)
        return -total if found[1] == "-" else total
    return number(value)


def time_of_day(value: Any) -> tuple[int, int, int]:
    """Hour, minute and second."""
    found = _CLOCK.fullmatch(str(value))
    if found is None or found[1] or int(found[2]) > 23:
        raise Unsupported(f"only fixed times of day are supported, not {shown(value)}")
    return int(found[2]), int(found[3]), int(float(found[4] or 0))
