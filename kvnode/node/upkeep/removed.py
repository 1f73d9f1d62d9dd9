"""Follows the removal of hosts from a secured cluster: of this one, and of those that have invited it."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from pathlib import Path
from typing import Final

from kvnode.core.replica import Replica
from kvnode.core.ticks import name_of
from kvnode.node.driver import Driver
from kvnode.node.membership import Membership
from kvnode.node.status import PeerRow
from kvnode.security.identity import INVITED_BY

REMOVED: Final = "removed"
"""The kind of the report, and the code of the error."""


def report_removal(driver: Driver, membership: Membership) -> None:
    """Keep a report open for as long as this node knows that it is removed."""
    name = driver.replica.name

    def update() -> None:
        if not membership.is_removed:
            driver.report(REMOVED, name, f"{name} is admitted again", resolved=True)
        elif driver.reports.get(REMOVED, name) is None:
            text = f"{name} was removed from the cluster, so it no longer leads or exchanges changes"
            driver.report(REMOVED, name, text)

    membership.on_change(lambda news: update())
    update()


def inviters_in(folder: Path | None) -> list[str]:
    """Return the addresses that came with the invitation of the node in a folder."""
    try:
        return [] if folder is None else (folder / INVITED_BY).read_text("utf-8", "replace").split()
    except OSError:
        return []


def without_former_inviters(rows: Sequence[PeerRow], inviters: Collection[str], replica: Replica) -> list[PeerRow]:
    """Leave out an invitation's addresses once the node has joined. A member that is away has a row of its own."""
    has_joined = any(name_of(incarnation) != replica.name for incarnation in replica.known.map)
    if not has_joined:
        return list(rows)
    members = replica.members()
    kept = [row for row in rows if row.address not in inviters or row.state == "linked" or row.name in members]
    is_stranded = replica.state.view is not None and not kept
    return list(rows) if is_stranded else kept
