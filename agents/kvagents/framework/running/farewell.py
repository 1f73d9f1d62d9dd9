"""The last write of an agent or server, which marks it as stopped."""

from __future__ import annotations

import logging
from collections.abc import Awaitable, Callable, Iterable, Sequence
from typing import Final

import anyio

from kvagents.framework.driving.last_commands import warn_undelivered
from kvnode.client import Client, KvError, Options, connect
from kvnode.client.identity import Identity
from kvnode.client.outcomes import outcomes
from kvnode.client.points import load_points_below, visible
from kvnode.core.path import ROOT, Path
from kvnode.model.outcomes import Outcome

log: Final = logging.getLogger(__name__)

FAREWELL_S: Final = 2.0
"""Time limit of the last write: the node may be gone too."""
OUTCOMES_S: Final = 1.0
"""The wait for the outcomes of the last commands. It must fit into the time of the farewell."""


async def say_goodbye(
    write: Callable[[Client], Awaitable[None]], nodes: Sequence[str], author: str, identity: Identity | None
) -> None:
    """Call `write` with a new connection, even if the task has been cancelled."""
    with anyio.move_on_after(FAREWELL_S, shield=True):
        try:
            options = Options(write_without_disk=True)
            async with connect(nodes, author=author, timeout=FAREWELL_S, identity=identity, options=options) as kv:
                await write(kv)
        except KvError as error:
            log.debug("cannot record the shutdown: %s", error)


async def see_carried_out(kv: Client, written: Iterable[Path]) -> None:
    """Wait briefly for the outcomes of the commands among these writes, because their drivers may be stopped next."""
    paths = {path for path in written if path[:1] != ("@",)}
    if not paths:
        return
    points = await load_points_below(kv, ROOT)
    dots = {}
    values = {}
    for point, source in points.sources.items():
        if source.set in paths and (command := await visible(kv, source.set)) is not None:
            dots[point] = command.dot
            values[point] = command.value
    for point, result in (await outcomes(kv, points, dots, OUTCOMES_S)).items():
        if not result.is_carried_out and result.outcome is not Outcome.OVERRULED:
            warn_undelivered(point, values[point], result.message or "its agent has not answered")
