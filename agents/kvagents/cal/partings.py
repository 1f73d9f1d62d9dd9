"""Ends what a match has begun, if an edit deletes, disables or breaks it, or gives it another ``dest``.

The agent lists its matches in its status. So it also ends those that went while it was down, and a house ends those of
an agent that it has removed. Whether a match is in force shows in the last command of its output.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable
from typing import TYPE_CHECKING, Any, NamedTuple

from kvagents.framework.toolbox.letting_go import let_go
from kvagents.framework.toolbox.partings import Parting
from kvnode.client import ABSENT, Client
from kvnode.core.path import Path

if TYPE_CHECKING:
    from kvagents.cal.config import Calendar


class Listed(NamedTuple):
    """A match, as the status lists it. `memo` is the entry with its last outcome, and `end` its ``else`` or None."""

    entry: Path
    dest: Path
    value: Any
    end: Any
    memo: Path


def listed(calendars: Iterable[Calendar]) -> list[Listed]:
    """Return the matches of these calendars. Pure."""
    matches = []
    for calendar in calendars:
        for match in calendar.matches:
            end = None if match.otherwise is ABSENT else match.otherwise
            matches.append(Listed(match.path, match.dest, match.value, end, calendar.memo_of(match.dest)))
    return matches


def from_status(rows: Any) -> list[Listed]:
    """Read the list in a status. Pure."""
    if not isinstance(rows, list):
        return []
    return [Listed(**row) for row in rows if isinstance(row, dict) and row.keys() == set(Listed._fields)]


def partings_of(former: Iterable[Listed], present: Collection[Listed]) -> dict[Path, list[Parting]]:
    """Return the partings of the `former` matches whose outputs none of the `present` ones takes over. Pure."""
    partings = {}
    for match in former:
        heirs = [heir for heir in present if heir.dest == match.dest]
        if any(heir.end is not None or heir.value == match.value for heir in heirs):
            continue
        authors = (f"cal/{match.entry[2]}",)
        is_unfinished = match.end is not None or match.value is True
        own = [Parting(match.dest, match.value, match.end, authors, is_finished=not is_unfinished)]
        if match.end is True:  # it is on between the events
            own.append(Parting(match.dest, True, None, authors))
        partings[match.entry] = own
    return partings


async def end_matches(kv: Client, former: Collection[Listed], present: Collection[Listed]) -> None:
    """Let go of the outputs that no match sets any more. Raises KvError."""
    for entry, partings in partings_of(former, present).items():
        await let_go(kv, entry, partings)


def obsolete_memos(former: Iterable[Listed], present: Iterable[Listed]) -> set[Path]:
    """Return the outcomes to delete, so that a match which comes back sets its value again. Pure."""
    return {match.memo for match in former} - {match.memo for match in present}
