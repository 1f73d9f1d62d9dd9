"""The reasons for a run, and for its choice at a branch: their codes, and their stored form. Pure.

Traces, causes and logbooks store a reason as a text, which is also what ``kv rules trace`` prints. These texts are a
format: they stay in the logbook for years, so add forms, but change none.
"""

from __future__ import annotations

from enum import Enum
from typing import Final

OF_THE_SUN: Final = {"sun": "the sun's height", "azimuth": "the sun's azimuth"}
"""The texts by which a trace names these inputs."""


class Because(Enum):
    """A code, with the stored form. ``{}`` stands for a condition, a path or a time, as the rule has it."""

    REPEAT = "repeat"
    ELSE = "else"
    NO_CASE = "no case"
    DISPLACED = "this instance may no longer run it"
    WHILE = "while {}"
    UNTIL = "until {}"
    WHEN = "when {}"
    IF = "if {}"
    AT = "at {}"
    DURING = "during {}"
    OUTSIDE = "it is not {}"
    TRUE = "{} is true"
    FALSE = "{} is false"
    NO_RESULT = "{}"
    """Any other text says why a condition had no result."""

    def text(self, subject: object = "") -> str:
        """Return the stored form."""
        return self.value.format(subject)


def read_reason(text: str) -> tuple[Because, str]:
    """Return the code and the subject of a stored reason."""
    for code in Because:
        before, gap, after = code.value.partition("{}")
        is_match = text.startswith(before) and text.endswith(after) if gap else text == before
        if is_match:
            break
    return code, text.removeprefix(before).removesuffix(after)
