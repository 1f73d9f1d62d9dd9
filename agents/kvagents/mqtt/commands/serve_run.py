"""Runs the broker for ``kv mqtt serve``. Imported lazily."""

from __future__ import annotations

import gc
import logging
from collections.abc import Callable, Mapping, Sequence
from functools import partial
from pathlib import Path as FilePath
from typing import Final

import anyio

from kvagents.framework.running.late_key import run_with_key
from kvagents.framework.running.server import Launch
from kvagents.mqtt.io.listeners import Certificate, ListenAddress
from kvagents.mqtt.io.serve import Options, Parts, serve
from kvnode.client import Address

log: Final = logging.getLogger(__name__)


def prepared(
    listen: Mapping[str, Sequence[Address]],
    nodes: Sequence[str],
    *,
    certfile: str | None = None,
    keyfile: str | None = None,
    cafile: str | None = None,
    users: str | None = None,
    data: str | None = None,
    name: str | None = None,
    log_level: str = "info",
    insecure: bool = False,
    cluster_users: bool = False,
    will_grace: float | None = None,
    acl: str | None = None,
    allow_anonymous: bool = False,
    address: str | None = None,
) -> Launch:
    """Prepare the broker. `listen` maps each listener option to its addresses."""
    places = [
        ListenAddress(a, "tls" in way, "websocket" in way) for way, addresses in listen.items() for a in addresses
    ]
    certificate = Certificate(certfile, keyfile, cafile) if certfile else None
    user_file, folder, acl_file = (FilePath(text) if text else None for text in (users, data, acl))
    options = Options(
        places,
        nodes,
        user_file,
        insecure,
        cluster_users,
        folder,
        certificate,
        name or "",
        will_grace_s=will_grace or 0.0,
        acl=acl_file,
        anonymous=allow_anonymous,
        address=address or "",
    )
    return Launch("mqtt", log_level, partial(run_with_key, partial(_run, options), folder, nodes, "kv mqtt install"))


async def _run(options: Options) -> None:
    """Serve until cancelled, then until the broker is drained. An upgrade stops it just after the node's restart."""
    serving = anyio.CancelScope(shield=True)
    running: list[Parts] = []

    async def serve_shielded() -> None:
        try:
            with serving:
                await _serve(options, running.append)
        finally:
            running.clear()  # a broker that has failed hands nothing on

    async with anyio.create_task_group() as tasks:
        tasks.start_soon(serve_shielded)
        try:
            await anyio.sleep_forever()  # in this task, so that the cancellation reaches the caller
        finally:
            with anyio.CancelScope(shield=True):
                for parts in running:
                    await parts.drain()
            serving.cancel()


async def _serve(options: Options, on_parts: Callable[[Parts], None]) -> None:
    async with anyio.create_task_group() as tasks:
        addresses = await tasks.start(partial(serve, options, on_parts=on_parts))
        log.info("listening", extra={"address": ", ".join(map(str, addresses)), "nodes": ", ".join(options.nodes)})
        gc.freeze()  # objects created during startup live forever, so the collector can skip them
