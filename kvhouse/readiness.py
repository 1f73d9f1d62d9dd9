"""Waits until a host's agents have declared their points. Until then, ``kv set`` would overwrite a reading.

Agents declare points before they open a device, so a dead device delays nothing. Declarations outlive their agent, so
only a first start waits at all.
"""

from __future__ import annotations

import os
from collections.abc import Mapping
from typing import Final

import anyio

from kvnode.cli.errors import complain
from kvnode.client import Change, Client, KvError, Uptodate, connect
from kvnode.core.path import Path
from kvnode.data.applied import RECORD
from kvnode.data.sources import SOURCES, Source

PATIENCE_S: Final = 10.0
POLL_S: Final = 0.05


async def wait_for_points(socket: str, points: Mapping[str, Mapping[str, str]], pids: Mapping[str, int | None]) -> None:
    """Return once the points are declared, or after PATIENCE_S with a warning.

    `points` has, for each agent ``KIND/NAME``, the paths of its points and of the entries that define them. An agent in
    `pids` is awaited only while that process lives.
    """
    pending = {
        agent: {SOURCES / Path.parse(path): entry for path, entry in own.items()} for agent, own in points.items()
    }
    late: list[str] = []

    async def watch_processes() -> None:
        while True:
            late[:] = [agent for agent, own in pending.items() if own and (agent not in pids or _lives(pids[agent]))]
            if not late:
                tasks.cancel_scope.cancel()
            await anyio.sleep(POLL_S)

    with anyio.move_on_after(PATIENCE_S):
        async with anyio.create_task_group() as tasks:
            tasks.start_soon(watch_processes)
            try:
                async with connect(f"unix:{socket}", patient=True) as client:
                    await _strike_off(client, pending)
            except* KvError:
                pass  # the node's own messages say why
            tasks.cancel_scope.cancel()
        return
    complain(f"the values of {', '.join(late)} take no commands yet; see kv agent status")


async def _strike_off(client: Client, pending: Mapping[str, dict[Path, str]]) -> None:
    """Remove points from `pending` as they are declared, until none is left."""
    async with client.watch(SOURCES) as items:
        async for item in items:
            if isinstance(item, Change) and Source.from_value(item.value) is not None:
                for own in pending.values():
                    own.pop(item.path, None)
            elif isinstance(item, Uptodate) and any(pending.values()):
                await _drop_unapplied(client, pending)
            if not any(pending.values()):
                return


async def _drop_unapplied(client: Client, pending: Mapping[str, dict[Path, str]]) -> None:
    """Remove the points whose entries are only in the files. A host that has just joined cannot tell yet."""
    if not await _paths_below(client, RECORD):
        return
    for agent, own in pending.items():
        applied = await _paths_below(client, Path(("agent", *agent.split("/")))) if own else set()
        for point in [point for point, entry in own.items() if entry not in applied]:
            del own[point]


async def _paths_below(client: Client, top: Path) -> set[str]:
    async with client.tree(top) as rows:
        return {str(row.path) async for row in rows}


def _lives(pid: int | None) -> bool:
    if pid is None:
        return False
    try:
        os.kill(pid, 0)
    except ProcessLookupError:
        return False
    return True
