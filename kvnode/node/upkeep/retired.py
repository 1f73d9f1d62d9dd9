"""Reports once, with advice, that this node is still running although it was retired."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from typing import Final

from kvnode.core.effects import Notify
from kvnode.core.entry import Siblings
from kvnode.core.path import Path
from kvnode.core.ticks import name_of
from kvnode.node.driver import Driver

KIND: Final = "retired"
AUTHOR: Final = "retire"


def tell_when_retired(driver: Driver, join: Callable[[], None]) -> None:
    """Report when `driver`'s node is retired. Call this before the driver runs.

    If another node retired it, or it was retired before this process started, call `join` to make it a member again. It
    holds data that the others may have forgotten, so they must count it among all members.
    """
    replica = driver.replica
    name = replica.name
    own_record = Path(("@", "nodes", name)).key

    def look(changes: Sequence[Notify]) -> None:
        for change in changes:
            if change.key == own_record and _is_retired(change.siblings):
                by = _retired_by(change.siblings)
                if by == name:
                    driver.report(KIND, name, f"this node was retired: {_AT_ITSELF}")
                elif replica.state.view is None:  # with a view, only its former self was a member
                    comes_back(f"was retired by {by or 'another node'}")
            elif change.key == own_record and _retired_by(change.siblings):
                join()  # it has a new store, and wrote its record before it heard that the old one was retired

    def comes_back(what: str) -> None:
        driver.report(
            KIND,
            name,
            f"this node {what} and becomes a member again. To prevent that, stop it, run kv node retire {name} on "
            f"another node, and delete its data folder",
        )
        join()

    state = replica.state  # a store in doubt may have lost the record, and a partial replica has another one
    has_written = any(name_of(inc) == name for inc in replica.known.map)
    if has_written and state.view is None and not state.doubted and _is_retired(replica.tree.get(own_record)):
        comes_back("had been retired when it was started")
    driver.on_system_notify(look)


_AT_ITSELF: Final = "stop it now, and delete its data folder. If it is started again, it becomes a member again"


def _is_retired(siblings: Siblings) -> bool:
    return all(version.is_tombstone for version in siblings)


def _retired_by(siblings: Siblings) -> str:
    """Return the node that performed the retirement, or an empty string if no longer known."""
    return next((name_of(v.inc) for v in siblings if v.details.author == AUTHOR), "")
