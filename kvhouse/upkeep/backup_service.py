"""The service ``backup`` of ``compose/host``: the nightly backups of a machine without a house.

An argument names a folder in place of the usual one. Failures become errors in the tree, as those of a house do.

Compose files on users' disks name this module, so it must keep its name.
"""

from __future__ import annotations

import os
import sys
from functools import partial
from typing import Final

import anyio

from kvagents.framework.running.health import report_health
from kvagents.framework.running.server import Launch
from kvhouse.host.hosts import Layout
from kvhouse.host.lineup import Nightly, Watched
from kvhouse.upkeep.health import HealthReporter
from kvhouse.upkeep.nightly import LOOK_S, Backups, look_at_keys
from kvhouse.upkeep.processes import Upkeep
from kvnode.client import connect
from kvnode.data.clock import SYSTEM
from kvnode.data.system.user_folders import NODE_VARIABLE
from kvnode.security.identity import KEY

FIRST_BACKUP_S: Final = 60.0
"""A backup that was missed while the machine was off is made this long after the start."""


async def _serve(folder: str = "") -> None:
    layout = Layout.of(os.environ[NODE_VARIABLE], os.environ)
    nightly = Nightly(folder or str(layout.backups), is_default=not folder, key=str(layout.data / KEY))
    watched = Watched(layout.name, processes={}, shared=[])
    state = Upkeep()
    backups = Backups(layout.name, str(layout.socket), nightly, state)
    connecting = connect(f"unix:{layout.socket}", author="kv backup", patient=True)
    async with connecting as client, anyio.create_task_group() as tasks:
        tasks.start_soon(report_health, client)
        tasks.start_soon(HealthReporter(client, str(layout.socket), watched, lambda: state).run)
        look_at_keys(state)
        await backups.look()
        await anyio.sleep(FIRST_BACKUP_S)
        while True:
            look_at_keys(state)
            await backups.back_up_if_due(SYSTEM.now().astimezone())
            await anyio.sleep(LOOK_S)


if __name__ == "__main__":
    sys.exit(Launch("backup", "info", partial(_serve, *sys.argv[1:2])).run())
