"""The values that rules use, listed so that the driver of a slow bus can read them first. Pure.

A driver may not read the rules, so each rules agent keeps a list of patterns::

    @.buses.needs.rules.house   {"safety": ["home.awning", "home.wind"], "other": ["home.+.window"]}

The list outlasts its agent, so a driver that starts before the rules has it too. It only decides an order.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from contextlib import suppress
from enum import IntEnum
from typing import Any, Final

from kvnode.core.path import Path, PathError, Pattern

NEEDS: Final = Path(("@", "buses")) / ("needs",)
"""Every agent may read and write below ``@.buses``, so no house needs a new grant for this."""
MAX_LISTED: Final = 2_000
"""The most patterns in each list. A KNX line takes two minutes to read that many values."""


class Need(IntEnum):
    """The reason to read a value early. The lowest comes first."""

    HOLD = 0
    """It is held, or a safety rule uses it."""
    RULE = 1
    NONE = 2


def needs_entry(safety: Iterable[Pattern], other: Iterable[Pattern]) -> dict[str, list[str]]:
    """Return the entry for the values that safety rules use, and those that the other rules use."""
    return {"safety": _texts(safety), "other": _texts(other)}


class Needs:
    """An index of the values of the entries below `NEEDS`. It ignores anything malformed."""

    def __init__(self, entries: Iterable[Any] = ()) -> None:
        self._exact: Final[dict[Path, Need]] = {}
        self._wildcards: Final[list[tuple[Pattern, Need]]] = []
        for entry in entries:
            if isinstance(entry, dict):
                self._add(entry.get("safety"), Need.HOLD)
                self._add(entry.get("other"), Need.RULE)

    def of(self, path: Path) -> Need:
        """Return the most urgent need for a value."""
        matching = [need for pattern, need in self._wildcards if pattern.matches(path)]
        return min([self._exact.get(path, Need.NONE), *matching])

    def _add(self, texts: Any, need: Need) -> None:
        for pattern in _patterns(texts):
            if pattern.is_exact:
                self._exact[pattern.prefix] = min(need, self._exact.get(pattern.prefix, need))
            else:
                self._wildcards.append((pattern, need))


def _texts(patterns: Iterable[Pattern]) -> list[str]:
    return sorted({pattern.text for pattern in patterns})[:MAX_LISTED]


def _patterns(texts: Any) -> Iterator[Pattern]:
    if not isinstance(texts, list):
        return
    for text in texts[:MAX_LISTED]:
        with suppress(PathError):
            yield Pattern(str(text))
