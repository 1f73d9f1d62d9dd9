"""The data of a service call as the value that a step sets."""

from __future__ import annotations

from typing import Any, Final

from kvagents.rules.home_assistant.entities import Entities
from kvagents.rules.home_assistant.logic import as_number
from kvagents.rules.home_assistant.scope import Computed
from kvagents.rules.home_assistant.syntax import Unsupported, number
from kvagents.rules.home_assistant.texts import as_text

_TEXT_KEYS: Final = ("hvac_mode", "preset_mode", "fan_mode", "option", "effect", "source")


def setting(subject: str, key: str, value: Any, entities: Entities) -> Any:
    """Return a text, or a number in the unit of the tree."""
    if key in _TEXT_KEYS or subject.startswith(("text.", "input_text.")):
        return as_text(value, entities)
    if not isinstance(value, Computed):
        return entities.to_tree(subject, number(value))
    if value.entity is not None and (
        value.is_attribute or value.entity.startswith(("input_number.", "number.", "sensor."))
    ):
        value = Computed(as_number(value.entity, entities), "number")
    if value.type not in ("number", "field"):
        raise Unsupported(f"the template for {key} is not supported")
    return {"expr": entities.scaled(subject, value.expression, to_tree=True)}
