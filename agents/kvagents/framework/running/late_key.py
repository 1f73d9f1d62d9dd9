"""A program that a secured node refuses says so, and starts again once its folder has a new key."""

from __future__ import annotations

import logging
from collections.abc import Awaitable, Callable, Sequence
from contextlib import suppress
from contextvars import ContextVar
from pathlib import Path
from typing import Final

import anyio

from kvnode.client import Refused, connect
from kvnode.client.identity import Identity, identity_in
from kvnode.data.system.wakeup import Wakeup

log: Final = logging.getLogger(__name__)

LOOK_S: Final = 1.0
"""How often to look for the key. Another process writes its file, and sends no notice."""

_shut_out: Final[ContextVar[Wakeup | None]] = ContextVar("shut_out", default=None)
"""Within :func:`run_with_key`, this starts the search for a new key."""


def report_shut_out(refusal: Refused) -> None:
    """Log that the program has lost its access. It goes on as in an outage, with the fail-safe values of that."""
    log.error("the cluster refuses this program, which gets no more values or commands: %s", refusal)
    if (shut_out := _shut_out.get()) is not None:
        shut_out.set()


async def run_with_key(
    main: Callable[[], Awaitable[None]], folder: Path | None, nodes: Sequence[str], install: str
) -> None:
    """Run `main`, which logs in to `nodes` with the key in `folder`. The command `install` puts one there."""
    if folder is None or all(address.startswith("unix:") for address in nodes):
        await main()
        return
    shut_out = Wakeup()
    _shut_out.set(shut_out)
    while True:
        async with anyio.create_task_group() as tasks:
            tasks.start_soon(_cancel_for_new_key, tasks.cancel_scope, shut_out, folder, nodes, install)
            await main()
            tasks.cancel_scope.cancel()
            return
        log.warning("starting again, with the new key in %s", folder)


async def _cancel_for_new_key(
    scope: anyio.CancelScope, shut_out: Wakeup, folder: Path, nodes: Sequence[str], install: str
) -> None:
    """Look for a new key at the start, and whenever the program is shut out."""
    identity = _identity(folder)
    await anyio.sleep(LOOK_S)
    while not await _finds_new_key(identity, folder, nodes, install):
        shut_out.clear()
        await shut_out.wait()
    scope.cancel()


async def _finds_new_key(identity: Identity | None, folder: Path, nodes: Sequence[str], install: str) -> bool:
    """Return True once the folder has another key, or False once a node lets the program in."""
    old_key = None if identity is None else identity.key.public
    has_complained = False
    async with connect(nodes, patient=True, identity=identity) as client:
        while not client.is_connected:
            if client.trust.is_refused and not has_complained:
                log.error("the cluster is secured, and %s has no valid key; to get one, run %s", folder, install)
                has_complained = True
            current = _identity(folder)
            if current is not None and current.key.public != old_key:
                return True
            await anyio.sleep(LOOK_S)
    return False


def _identity(folder: Path) -> Identity | None:
    with suppress(ValueError):  # it is being written, or the program itself reports the damage
        return identity_in(folder)
    return None
