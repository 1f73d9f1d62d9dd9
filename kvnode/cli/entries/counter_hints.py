"""Helps the commands that write a counter as they would a plain value."""

from __future__ import annotations

from contextlib import suppress
from typing import TYPE_CHECKING

from kvnode.cli.errors import complain
from kvnode.core.path import Path
from kvnode.data.text.plural import counted

if TYPE_CHECKING:
    from kvnode.cli.connecting.session import CommandSession


async def is_counter(link: CommandSession, path: Path) -> bool:
    """Return whether the value at `path` is a counter."""
    from kvnode.client import Refused

    with link.limit(), suppress(Refused):  # the user may have no right to read there
        async with link.client.tree(path, depth=0, keys=True) as readings:
            return any([reading.is_counter async for reading in readings])
    return False


async def warn_of_partial_reset(link: CommandSession) -> None:
    """Warn that a counter which has been deleted or replaced may come back, if a member is out of reach."""
    with link.limit():
        status = await link.client.status()
    names = sorted({peer["name"] for peer in status.get("peers", ()) if not peer["reachable"]})
    away = [name for name in names if name in status["members"]]
    count = status.get("members_away", len(away))
    if count:
        who = ", ".join(away) or counted(count, "member")
        complain(
            f"the counter's reset has not reached {who}; what was counted there can return, so reset it again then"
        )
