"""The writes to which a scene, a helper or the button of a message leads. Pure.

Rules act with their own rights, and only their agent can read them. So it publishes their effects: in its status, and
in each question that it asks. The node then judges a child's press as if the child had made those writes.
"""

from __future__ import annotations

from typing import Any, Final

import msgspec

from kvnode.core.path import Path

INBOX: Final = Path(("@", "inbox"))
ANSWER: Final = "answer"
OPENINGS: Final = "openings"
"""The list of effects in a status that sums up which values lead to an open entrance. These include devices."""
AFTER_ANSWERS: Final = "after_answers"
"""The list of effects in a status that says what the answers to questions would set. Nodes judge by the question."""


class Effect(msgspec.Struct, frozen=True, omit_defaults=True):
    """A write or an event at `path` makes the rule with the author `rule` set some values.

    `sets` has paths with their values, or with None where the value is computed.
    """

    rule: str
    path: str
    sets: tuple[tuple[str, Any], ...]
    on: str | bool | None = None
    """The value or the action that it takes. None stands for any."""

    def follows(self, value: Any) -> bool:
        """Return True if writing this value may have the effect. None is a value that is not known."""
        if self.on is None or value is None:
            return True
        if isinstance(self.on, bool):
            return not isinstance(value, bool) or value is self.on
        word = value.get("action") if isinstance(value, dict) else value
        return not isinstance(word, str) or word.casefold() == self.on.casefold()


def effects_in(lines: object) -> list[Effect]:
    """Parse the list ``effects`` of a status or a question. Anything else has none."""
    try:
        return msgspec.convert(lines, list[Effect])
    except msgspec.ValidationError:
        return []
