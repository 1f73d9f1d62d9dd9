"""Separates an agent's decisions from the facts that it reports. Pure.

During a split, two hosts can both run an agent. When they meet, the facts of both count: readings, and a person's
commands, manual changes and holds. The decisions of the instance that steps down are void.
"""

from __future__ import annotations

from typing import Final

from kvnode.core.path import Path
from kvnode.data.errors import ERRORS

from .holds import is_automatic
from .outcomes import COMMANDS, Outcome, Result
from .sources import STATUS, Source

DEPOSED: Final = Result(Outcome.OVERRULED, "its host had lost the lead")
"""The result of a void command."""
_RECORDS: Final = (STATUS, ERRORS, COMMANDS)


def is_inferred(source: Source) -> bool:
    """Return True for a point that is a decision, although it looks like a reading: a person leaves by silence."""
    return source.device_class == "person" and source.agent.startswith("inv/")


def is_decision(path: Path, author: str) -> bool:
    """Return True for what a program commands or sends, and for an agent's status, errors and outcomes."""
    if path[0] == "@":
        return any(path.is_below(top) for top in _RECORDS)
    return is_automatic(author)
