"""Declares what an agent remembers, and merges the memories of two hosts. Pure.

Each item of a stored map is a *fact* or a *decision*. A fact has happened, whichever host has seen it, so both versions
are merged. A decision is made again from the facts, so the other host's is dropped. An inference from silence is a
decision.

For example, a job ran at 03:00 while the standby was off. After a power cut the standby starts first, and plans a run
from its old record. When the hosts meet, it takes the time of the last run, and plans again::

    Memory(facts={"started": greatest}, decisions=("next",))
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping
from contextlib import suppress
from dataclasses import dataclass
from typing import Any

Entry = Mapping[str, Any]
Merge = Callable[[str, Entry, Entry], Any]
"""Takes the name of an item, this host's entry and the other host's. Merging the same entry again changes nothing."""


@dataclass(frozen=True, slots=True)
class Memory:
    """All items of one kind of entry."""

    facts: Mapping[str, Merge]
    decisions: Collection[str] = ()

    def check(self, entry: Entry) -> None:
        """Raise LookupError if the entry has an item that is not declared."""
        for name in entry:
            if name not in self.facts and name not in self.decisions:
                raise LookupError(f"declare the stored item {name!r} as a fact or as a decision")

    def merged(self, own: Any, other: Any) -> Any:
        """Return this host's entry with the facts of the other. An item that is malformed is left as it is."""
        if not isinstance(own, dict) or not isinstance(other, dict):
            return own
        merged = dict(own)
        for name, merge in self.facts.items():
            with suppress(AttributeError, LookupError, TypeError, ValueError):
                merged[name] = merge(name, own, other)
        return merged


def greatest(name: str, own: Entry, other: Entry) -> Any:
    """Merge a count, or the last time at which something has happened."""
    return max(_known(name, own, other), default=None)


def least(name: str, own: Entry, other: Entry) -> Any:
    """Merge a remainder, or the first time at which something has happened."""
    return min(_known(name, own, other), default=None)


def _known(name: str, *entries: Entry) -> list[Any]:
    return [entry[name] for entry in entries if entry.get(name) is not None]


def dated_by(time: str) -> Merge:
    """Take an item from the entry in which the item `time` is later."""

    def merge(name: str, own: Entry, other: Entry) -> Any:
        is_own_later = greatest(time, own, other) == own.get(time)
        return own[name] if is_own_later else other[name]

    return merge


def each(memory: Memory) -> Merge:
    """Merge a map of parts, which all have the same items. A part that only the other host has is dropped."""

    def merge(name: str, own: Entry, other: Entry) -> Any:
        return {key: memory.merged(part, other[name].get(key)) for key, part in own[name].items()}

    return merge
