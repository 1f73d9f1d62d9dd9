"""Text that shows values, as the ``template`` of a rule."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, Final

from kvagents.rules.home_assistant.entities import Entities
from kvagents.rules.home_assistant.logic import as_number, is_group, name_of, words_of
from kvagents.rules.home_assistant.scope import Computed
from kvagents.rules.home_assistant.syntax import Unsupported
from kvagents.rules.parsing.values import TIME_FORMAT, UNAVAILABLE

_DETAILS: Final = {"cover": "status", "person": "zone", "device_tracker": "zone"}
_TIMES: Final = ("button", "input_button", "input_datetime", "event", "scene", "script", "automation", "sun")
"""Domains whose state in Home Assistant is not the value in the tree."""


def joined(pieces: Sequence[Any], entities: Entities) -> Computed:
    """Join constants and computed values."""
    text = ""
    for piece in pieces:
        if isinstance(piece, Computed) and piece.type == "template":
            new, is_clear = piece.expression, not text.endswith("{")
        elif isinstance(piece, Computed):
            expression = _shown(piece, entities)
            new, is_clear = "{{ " + expression + " }}", "}}" not in expression and not text.endswith("{")
        else:
            new = str(piece)
            is_clear = "{{" not in text[-1:] + new
        if not is_clear:
            raise Unsupported("text with double braces cannot show values")
        text += new
    return Computed(text, "template")


def clock_text(format: str) -> Computed:
    """Return the present time in a format of ``strftime``."""
    if not TIME_FORMAT.fullmatch(format) or format != format.strip():
        raise Unsupported(f"the time format {format!r} is not supported")
    return Computed("{{ " + format + " }}", "template")


def as_text(value: Any, entities: Entities) -> Any:
    """Return text, or the template that yields it."""
    return {"template": joined([value], entities).expression} if isinstance(value, Computed) else str(value)


def as_data(value: Any, entities: Entities) -> Any:
    """Return rendered data as the value of an action. Numbers stay numbers, as they do in Home Assistant."""
    if isinstance(value, list):
        return [as_data(item, entities) for item in value]
    if isinstance(value, dict):
        if value.keys() == {"expr"}:
            raise Unsupported("a map with only the key expr is not supported")
        return {key: as_data(item, entities) for key, item in value.items()}
    if not isinstance(value, Computed):
        return value
    if value.type == "template":
        return {"template": value.expression}
    return {"expr": value.expression if value.entity is None and value.type != "previous" else _shown(value, entities)}


def _shown(value: Computed, entities: Entities) -> str:
    """Return the expression whose result reads as the value does in Home Assistant."""
    if value.entity is not None:
        return _state(value.entity, entities)
    if value.type == "boolean":
        return f"'True' if holds({value.expression}) else 'False'"
    if value.type == "field":
        return f"{value.expression} if known({value.expression}) else ''"
    if value.type == "previous":
        raise Unsupported("the previous state can only be compared")
    return value.expression


def _state(entity: str, entities: Entities) -> str:
    domain = entity.partition(".")[0]
    if entity.count(".") > 1:
        return f"{as_number(entity, entities)} if holds({name_of(entity, entities)} != '') else 'None'"
    if domain in _DETAILS:
        return entities.name(f"{entity}.{_DETAILS[domain]}")
    if domain in _TIMES or is_group(entity, entities) or entities.kind(entity) == "time":
        raise Unsupported(f"the state of {entity} cannot be shown as text")
    name, text = entities.name(entity), as_number(entity, entities)
    if words := words_of(entity):
        text = f"({words[True]!r} if {name} else {words[False]!r})"
    return name if text == name else f"{text} if known({name}) else {UNAVAILABLE!r}"
