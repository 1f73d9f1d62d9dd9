"""Explains the ``*`` of shells, which is an ordinary character in a pattern. Pure."""

from __future__ import annotations


def star_advice(pattern: str) -> str:
    """Return the advice for a pattern with a ``*``, or else an empty text. A star that is meant is ``:u002a``."""
    if "*" not in pattern:
        return ""
    advice = f"* in {pattern} is not a wildcard: + matches one whole element, and # any number"
    *parents, last = pattern.split(".")
    elements = [{"*": "+", "**": "#"}.get(element, element) for element in parents]
    elements.append("#" if last in ("*", "**") else last)
    corrected = ".".join(elements)
    return advice if "*" in corrected else f"{advice}; did you mean {corrected}?"
