"""Renders the most common templates, which only pick a field, without Jinja. Pure."""

from __future__ import annotations

import re
from functools import lru_cache
from typing import Final

from kvagents.mqtt.fields import parsed

_STEP: Final = re.compile(r"""\.([A-Za-z]\w*)|\['([A-Za-z][\w -]*)'\]|\["([A-Za-z][\w -]*)"\]""", re.ASCII)
_FIELD: Final = re.compile(rf" *\{{\{{ *value_json((?:{_STEP.pattern})+) *\}}\}} *", re.ASCII)
LONGEST_PAYLOAD: Final = 1 << 14


def render_plain(template: str, payload: str | None) -> str | None:
    """Return the result of a template like ``{{ value_json.power }}``, or None if Jinja has to decide."""
    names = _names_in(template)
    if not names or payload is None or len(payload) > LONGEST_PAYLOAD:
        return None
    try:
        value = parsed(payload)
    except (ValueError, RecursionError):
        return None
    for name in names:
        if not isinstance(value, dict) or name not in value:
            return None
        value = value[name]
    return str(value).strip() if isinstance(value, (str, int, float)) else None


@lru_cache(maxsize=4096)
def _names_in(template: str) -> tuple[str, ...]:
    found = _FIELD.fullmatch(template)
    names = () if found is None else tuple("".join(step) for step in _STEP.findall(found[1]))
    return () if any(hasattr(dict, name) for name in names) else names  # Jinja prefers a method to a field
