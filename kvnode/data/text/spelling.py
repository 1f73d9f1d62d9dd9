"""Suggestions for misspelt names. Pure."""

from __future__ import annotations

from collections.abc import Iterable
from difflib import get_close_matches
from typing import Final

_SIMILAR: Final = 0.7
_LONGEST: Final = 100
"""Longer words are not compared, because the time grows with the square of their length."""


def did_you_mean(word: str, known: Iterable[object]) -> str:
    """Return ``; did you mean NAME?`` for the closest known name, or an empty string if none is close."""
    names = {str(name).lower(): name for name in known}
    close = get_close_matches(word.lower(), names, n=1, cutoff=_SIMILAR) if len(word) <= _LONGEST else []
    return f"; did you mean {names[close[0]]}?" if close else ""
