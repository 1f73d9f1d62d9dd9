"""Recognises a rule's cause that stands under the wrong key, such as a condition under ``when``. Pure."""

from __future__ import annotations

import re
from collections.abc import Callable
from typing import Final

from kvagents.framework.planning.moments import Moment, MomentError, Span

_COMPARISON: Final = re.compile(r"[<>]|[=!]=|\s=\s|^not\s")
_JOINED: Final = re.compile(r"(?P<first>\S+)\s+(?:and|or|is|above|below)\s")
_PATH: Final = re.compile(r"[^\W\d]\w*(?:\.\w+)+")


def wrong_key(key: str, text: str, is_value: Callable[[str], bool] = lambda name: True) -> str | None:
    """Say where a cause belongs that cannot be used under `key`. Return None if it has no other place.

    Names may contain words such as "and", so those make a condition only after a name that `is_value`.
    """
    text = text.strip()
    if _parses(Span.parse, text):
        return None if key == "during" else f"{text} is a part of the day: use during in place of {key}"
    if _parses(Moment.parse, text) or text.lower().startswith("every "):
        if key in ("during", "while"):
            return f"{text} has no end: use at in place of {key}, or a range such as during: 22:00..06:00"
        return None if key == "at" else f"{text} is a time: use at in place of {key}"
    joined = _JOINED.match(text)
    is_condition = bool(_COMPARISON.search(text) or (joined and is_value(joined["first"])))
    if key == "when" and is_condition:
        return f"{text} is a condition: use while in place of when, or to act only once, when: {{becomes: {text}}}"
    if key == "during" and _PATH.fullmatch(text):
        is_condition = True
    if key in ("at", "during") and is_condition:
        return f"{text} is a condition: use while in place of {key}"
    return None


def _parses(parse: Callable[[str], object], text: str) -> bool:
    try:
        parse(text)
    except MomentError:
        return False
    return True
