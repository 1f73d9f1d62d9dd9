"""Finds out whether anything relies on the path of a device that still lies at its address.

The agent may not edit rules, so it cannot make them follow a move. Such a device therefore stays where it is.
"""

from __future__ import annotations

import re
from collections.abc import Collection
from contextlib import suppress
from typing import Final

from kvagents.framework import values_below
from kvnode.client import Client, Refused
from kvnode.core.path import Path

_CONTROLLERS: Final = ("rules", "heat", "pid", "ems", "battery", "schedule", "homekit")
NAMING_DEVICES: Final = (*(f"agent.{kind}" for kind in _CONTROLLERS), "@.about", "web.board", "web.energy")
"""The subtrees that are searched. A driver may not read those of the other agents, which may hold logins."""


async def in_use(kv: Client, places: Collection[Path]) -> set[Path]:
    """Return those of the `places` whose address occurs in an entry or in its path. Raises KvError."""
    if not places:
        return set()
    words: set[str] = set()
    for top in NAMING_DEVICES:
        with suppress(Refused):
            words.update(re.findall(r"\w+", repr(await values_below(kv, Path.parse(top)))))
    return {place for place in places if place[-1] in words}
