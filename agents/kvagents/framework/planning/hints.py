"""Suggests the path that was meant. Pure."""

from __future__ import annotations

import operator
from collections.abc import Collection
from typing import Final

from kvnode.core.path import Path
from kvnode.data.text.spelling import did_you_mean
from kvnode.data.text.wildcards import star_advice

MOST_HINTS: Final = 20
"""Only this many unknown paths get a suggestion, because each is compared with all known ones."""
UNPROVIDED: Final = "unprovided"
"""The code of a warning about a path that nothing provides."""
LIST_IT: Final = "; if people or rules set it, list it under values"
"""The advice for an unknown path that resembles no other."""


def path_hint(path: Path, known: Collection[Path]) -> str:
    """Return a suggestion to append to a message, or an empty text.

    It compares one element at a time, because whole paths with a long common prefix always look alike.
    """
    if advice := star_advice(str(path)):
        return f"; {advice}"
    if len(path) > 1 and (longer := [str(one) for one in known if one[-len(path) :] == path]):
        return f"; paths with dots are written in full, such as {min(longer)}"
    if below := [str(one) for one in known if one[:-1] == path]:
        return f"; name a value below it, such as {min(below)}, or a kind, as in light in {path}"
    near = [one for one in known if len(one) == len(path) and sum(map(operator.ne, one, path)) == 1]
    for at in reversed(range(len(path))):
        by_element = {str(one[at]): one for one in near if one[at] != path[at]}
        if hint := did_you_mean(str(path[at]), by_element):
            return f"; did you mean {by_element[hint.removeprefix('; did you mean ')[:-1]]}?"
    return ""
