"""Decides whether the board that answers at an address is the one that was bound there. Pure.

A board with ``adopt_device`` is known by that name. Any other is known by what it said at the first connection.
"""

from __future__ import annotations

from collections.abc import Collection, Mapping
from typing import Any, NamedTuple, Self


class Identity(NamedTuple):
    """The name in a board's firmware, and its MAC address, which may be empty."""

    name: str
    mac: str

    @classmethod
    def stored_in(cls, announced: Mapping[str, Any], entries: Collection[str]) -> Self | None:
        """Return the identity in a description, if it was learnt for one of these entries.

        A description belongs to an address. If the owner gives that address to another entry, it is learnt anew.
        """
        stored = announced.get("identity")
        if not isinstance(stored, dict) or not any(entry in entries for entry in stored.get("entries", ())):
            return None
        return cls(str(stored.get("name")), str(stored.get("mac")))

    def value(self, entries: Collection[str]) -> dict[str, Any]:
        """Return the identity as a part of the description that these entries use."""
        return {"name": self.name, "mac": self.mac, "entries": sorted(entries)}

    def accepts(self, found: Identity, namesakes: Collection[Identity]) -> bool:
        """Accept the same chip under a new name, and a spare with the same name, unless that is bound elsewhere."""
        is_same_chip = bool(self.mac) and found.mac == self.mac
        return is_same_chip or (found.name == self.name and found not in namesakes)
