"""A board's user-defined actions, and the events that it sends with ``homeassistant.event``. Pure."""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import Any, Final

import aioesphomeapi as api

from kvagents.esphome.parts import Command, EntityPart
from kvagents.framework import Failed, shown
from kvagents.framework.planning.profiles import MAIN
from kvagents.framework.toolbox.adoption import element_of
from kvagents.framework.toolbox.checks import truth, within

ACTION: Final = "action"
"""Stands for the platform of a user-defined action."""
_Type = api.UserServiceArgType
_LARGEST_FLOAT: Final = 3.4e38


def _integer(value: Any) -> int:
    if within(value, -(2**31), 2**31 - 1) != int(value):
        raise Failed("bad_value", f"expected a whole number, not {shown(value)}")
    return int(value)


def _float(value: Any) -> float:
    return float(within(value, -_LARGEST_FLOAT, _LARGEST_FLOAT))


def _list_of(convert: Callable[[Any], Any]) -> Callable[[Any], list[Any]]:
    return lambda value: [convert(item) for item in (value if isinstance(value, list) else [value])]


_CONVERTERS: Final[dict[_Type | None, Callable[[Any], Any]]] = {
    _Type.BOOL: truth,
    _Type.INT: _integer,
    _Type.FLOAT: _float,
    _Type.STRING: str,
    _Type.BOOL_ARRAY: _list_of(truth),
    _Type.INT_ARRAY: _list_of(_integer),
    _Type.FLOAT_ARRAY: _list_of(_float),
    _Type.STRING_ARRAY: _list_of(str),
}


def part_of(service: api.UserService) -> EntityPart | None:
    """Return a button for an action without variables. Others take a map, or the value of their only variable.

    Return None if a variable has an unknown type.
    """
    if any(variable.type not in _CONVERTERS for variable in service.args):
        return None
    names = [variable.name for variable in service.args]

    def write(value: Any) -> Command:
        given = {names[0]: value} if len(names) == 1 and not isinstance(value, dict) else value
        if names and not (isinstance(given, dict) and given.keys() == set(names)):
            raise Failed("bad_value", f"{service.name} takes a map with {', '.join(names)}, not {shown(value)}")
        return {"service": service, "data": {one.name: _CONVERTERS[one.type](given[one.name]) for one in service.args}}

    return EntityPart(MAIN, None if names else "button", None, write)


def event_of(call: api.HomeassistantServiceCall) -> tuple[str, dict[str, str]]:
    """Return the name and the data of an event, or of an action that the board wants Home Assistant to perform."""

    def filled(template: str) -> str:
        return re.sub(r"\{\{\s*(\w+)\s*\}\}", lambda found: call.variables.get(found[1], found[0]), template)

    data = call.data | {key: filled(template) for key, template in call.data_template.items()}
    return element_of(call.service.removeprefix("esphome.")), data
