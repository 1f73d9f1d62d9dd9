"""Advice for commands that meet a counter where they expect a plain value."""

from __future__ import annotations

import shlex
from contextlib import suppress
from typing import TYPE_CHECKING

from kvnode.core.path import Path
from kvnode.data.counters import is_number, node_of_run
from kvnode.data.text.plural import counted

from .errors import complain

if TYPE_CHECKING:
    from kvnode.client import Reading

    from .session import CommandSession


def is_share(reading: Reading) -> bool:
    """Return True for an entry that is named after a run of a node, or after the node that wrote it."""
    return node_of_run(reading.path[-1]) is not None or reading.path[-1] == reading.node


async def counter_advice(link: CommandSession, path: Path) -> str:
    """Name the commands for the counter at `path`. Return an empty text if there is none."""
    from kvnode.client import Refused

    has_shares = False
    with link.limit(), suppress(Refused):  # the user may have no right to read there
        async with link.client.tree(path, depth=1, after=path) as readings:
            async for reading in readings:
                if not is_number(reading.value) or not is_share(reading):
                    return ""
                has_shares = True
    if not has_shares:
        return ""
    word = shlex.quote(str(path))
    return (
        f"{path} is a counter: read it with kv get {word} --counter, add with kv add {word} N --counter, "
        f"and reset it with kv delete --recursive {word}"
    )


async def warn_of_partial_reset(link: CommandSession) -> None:
    """Warn that a counter which has been deleted may not stay at zero, if a member is out of reach."""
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
