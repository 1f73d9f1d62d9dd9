"""A program that a secured node refuses at its start says so, and starts again once its folder has a new key."""

from __future__ import annotations

import logging
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Final

import anyio

from kvnode.client import connect
from kvnode.client.identity import Identity, identity_in

log: Final = logging.getLogger(__name__)

LOOK_S: Final = 1.0
"""How often to look for the key. Another process writes its file, and sends no notice."""


async def run_with_key(
    main: Callable[[], Awaitable[None]], folder: Path | None, nodes: Sequence[str], install: str
) -> None:
    """Run `main`, which logs in to `nodes` with the key in `folder`. The command `install` puts one there."""
    if folder is None or all(address.startswith("unix:") for address in nodes):
        await main()
        return
    while True:
        async with anyio.create_task_group() as tasks:
            tasks.start_soon(_cancel_for_new_key, tasks.cancel_scope, folder, nodes, install)
            await main()
            tasks.cancel_scope.cancel()
            return
        log.warning("starting again, with the new key in %s", folder)


async def _cancel_for_new_key(scope: anyio.CancelScope, folder: Path, nodes: Sequence[str], install: str) -> None:
    """Look for a new key until a node lets the program in."""
    identity = _identity(folder)
    old_key = None if identity is None else identity.key.public
    has_complained = False
    await anyio.sleep(LOOK_S)
    async with connect(nodes, patient=True, identity=identity) as client:
        while not client.is_connected:
            if client.trust.is_refused and not has_complained:
                log.error("the cluster is secured, and %s has no valid key; to get one, run %s", folder, install)
                has_complained = True
            current = _identity(folder)
            if current is not None and current.key.public != old_key:
                scope.cancel()
            await anyio.sleep(LOOK_S)


def _identity(folder: Path) -> Identity | None:
    with suppress(ValueError):  # it is being written, or the program itself reports the damage
        return identity_in(folder)
    return None
