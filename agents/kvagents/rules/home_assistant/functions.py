"""The functions and filters of templates, applied to operands that are already translated."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Final

from jinja2.filters import do_title

from kvagents.rules.home_assistant.comparisons import compared
from kvagents.rules.home_assistant.entities import entity_ids
from kvagents.rules.home_assistant.logic import (
    as_number,
    name_of,
    subjects,
    words_of,
)
from kvagents.rules.home_assistant.operands import (
    MAX_TEXT,
    NOW,
    TooComplex,
    as_boolean,
    as_native,
    as_operand,
    calculated,
    constant_of,
    leaves,
    text_of,
    type_of,
)
from kvagents.rules.home_assistant.scope import Computed, Scope
from kvagents.rules.home_assistant.syntax import (
    Unsupported,
    time_of_day,
)
from kvagents.rules.home_assistant.texts import clock_text

_TEXT_FILTERS: Final[dict[str, Callable[[str], Any]]] = {
    "string": str,
    "trim": str.strip,
    "lower": str.lower,
    "upper": str.upper,
    "title": do_title,
    "capitalize": str.capitalize,
}
_CONSTANT_FILTERS: Final[dict[str, Callable[[Any], Any]]] = {"length": len, "count": len, "list": list}
_UNCHANGED: Final = {"boolean": ("bool",), **dict.fromkeys(("now", "moment", "age"), ("as_timestamp", "int", "float"))}
"""For each type, the functions that leave it as it is."""
_NUMBERS: Final = ("sensor.", "number.", "input_number.")
_TRUTHS: Final = {
    **dict.fromkeys(("true", "yes", "on", "enable", "1"), True),
    **dict.fromkeys(("false", "no", "off", "disable", "0"), False),
}


def called(scope: Scope, name: str, arguments: list[Any], *, has_default: bool) -> Any:
    """Apply a function, or a filter to its first argument."""
    if arguments and name in _UNCHANGED.get(type_of(arguments[0]), ()):
        return arguments[0]
    if name == "timestamp_custom" and arguments[:1] == [NOW] and arguments[1:] and arguments[2:] in ([], [True]):
        return clock_text(text_of(arguments[1]))
    if name == "today_at" and len(arguments) == 1:
        hour, minute, second = time_of_day(constant_of(arguments[0]))
        return Computed(f"{hour} + {minute}/60 + {second}/3600", "today")
    if name == "is_number" and len(arguments) == 1 and str(getattr(arguments[0], "entity", "")).startswith(_NUMBERS):
        return as_boolean(f"known({_number(scope, 'float', arguments[0]).expression} + 0)")
    if name == "join" and len(arguments) == 2 and isinstance(arguments[0], list):
        return method_of(name, arguments[1], [text_of(one) for one in arguments[0]])
    if name in _CONSTANT_FILTERS and len(arguments) == 1 and isinstance(arguments[0], list | dict | str):
        return _CONSTANT_FILTERS[name](constant_of(arguments[0]))
    if arguments and name in ("states", "is_state", "state_attr", "is_state_attr", "has_value"):
        return of_entity(scope, name, *arguments)
    if name in ("float", "int") and len(arguments) in (1, 2) and not (has_default and len(arguments) == 1):
        return _number(scope, name, *arguments)
    if name in _TEXT_FILTERS and len(arguments) == 1 and not isinstance(arguments[0], list | dict):
        return _TEXT_FILTERS[name](text_of(arguments[0]))
    if name == "replace" and arguments:
        return method_of(name, text_of(arguments[0]), *arguments[1:])
    if name == "bool" and arguments and text_of(arguments[0]).lower() in _TRUTHS:
        return _TRUTHS[text_of(arguments[0]).lower()]
    if name == "round" and arguments and isinstance(arguments[0], Computed) and arguments[0].entity is not None:
        arguments[0] = _number(scope, "float", arguments[0])
    if name in ("min", "max") and len(arguments) == 1 and isinstance(arguments[0], list):
        arguments = arguments[0]
    if name in ("abs", "round", "min", "max") and arguments and not has_default:
        return calculated(f"{name}({', '.join('{}' for _ in arguments)})", *arguments)
    raise TooComplex


def as_alarm(scope: Scope, helper: str | None) -> Computed:
    """Return the hour and minute of a helper with a time of day, which can only be compared with the clock."""
    definitions = scope.entities.definitions
    if helper not in definitions.helpers or not helper.startswith("input_datetime.") or definitions.has_date(helper):
        raise TooComplex
    return Computed(str(scope.entities.path(helper)), "alarm")


def method_of(name: str, text: Any, *arguments: Any) -> Any:
    """Call a method of constant text. The result is at most the product of their lengths."""
    if not isinstance(text, str) or (len(text) + 1) * len(text_of(list(arguments))) > 100 * MAX_TEXT:
        raise TooComplex
    try:
        return getattr(text, name)(*arguments)
    except (TypeError, ValueError):
        raise TooComplex from None


def of_entity(scope: Scope, function: str, entity: Any, *more: Any) -> Any:
    """Apply a function that looks at one entity, such as ``is_state``."""
    if any(isinstance(one, Computed) for one in leaves([entity, *more])) or len(entity_ids(entity)) != 1:
        raise TooComplex
    (entity,) = entity_ids(entity)
    has_attribute = function.endswith("_attr")
    if len(more) != has_attribute + function.startswith("is_"):
        raise TooComplex
    if has_attribute and more[0] == "friendly_name" and function == "state_attr":
        if isinstance(title := scope.entities.title(entity), Unsupported):
            raise title
        return title
    if has_attribute:
        scope.extras.attributes.add(entity)
    (subject,) = subjects({"entity_id": entity, "attribute": more[0] if has_attribute else None})
    if function == "has_value":
        return as_boolean(f"known({name_of(subject, scope.entities)})")
    if function.startswith("is_"):
        return compared(scope, Computed(entity=subject), "in" if isinstance(more[-1], list) else "eq", more[-1])
    return Computed(entity=subject)


def _number(scope: Scope, function: str, value: Any, default: Any = None) -> Any:
    if isinstance(value, Computed) and (value.entity is not None or value.type == "previous"):
        entity = value.entity or value.expression
        if entity.startswith(("input_text.", "input_select.", "text.", "select.")) or words_of(entity):
            raise TooComplex
        text = as_number(entity, scope.entities)
        if value.entity is None:
            text = scope.entities.scaled(entity, "old", to_tree=False)
        elif default is not None:
            text = f"({text} if known({name_of(entity, scope.entities)}) else {as_operand(default)})"
        value = Computed(text, "number")
    value = as_native(value)
    return value if function == "float" and type_of(value) == "number" else calculated("int({})", value)
