"""Keeps what one plan has parsed for the next, so that an edit costs what it changes. Pure.

A result is kept with the inputs from which it was made, and is used again only for the same inputs. So a plan with a
memo equals a plan from nothing, whatever came before, and whoever has asked for it. Neither inputs nor results may be
changed afterwards.

Each plan has a memo of its own, which takes from the earlier one only what the plan asks for. So at most the results
of two plans are in memory.
"""

from __future__ import annotations

from collections.abc import Callable, Hashable, Mapping
from typing import Any, Final, TypeVar

T = TypeVar("T")
_Kept = dict[Hashable, tuple[Mapping[Any, Any], Any]]


class Memo:
    """The results of one plan, with access to those of the `earlier` one."""

    def __init__(self, earlier: Memo | None = None) -> None:
        self._kept: Final[_Kept] = {}
        self._earlier: Final[_Kept] = {} if earlier is None else earlier._kept

    def get(self, key: Hashable, inputs: Mapping[Any, Any], make: Callable[[], T]) -> T:
        """Return ``make()``, or the last result for `key` if that had the same `inputs`. An exception is not kept."""
        kept = self._kept.get(key) or self._earlier.get(key)
        result: T = kept[1] if kept is not None and is_same(kept[0], inputs) else make()
        self._kept[key] = inputs, result
        return result


def is_same(before: Mapping[Any, Any], after: Mapping[Any, Any]) -> bool:
    """Compare values by their text, so that ``1`` differs from ``true``, and the order within a value counts."""
    if before.keys() != after.keys():
        return False
    return all(value is before[key] or repr(value) == repr(before[key]) for key, value in after.items())
