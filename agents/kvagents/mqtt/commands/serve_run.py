"""Runs the broker for ``kv mqtt serve`` on its own event loop until a signal arrives. Imported lazily."""

from __future__ import annotations

import gc
import logging
from collections.abc import Mapping, Sequence
from functools import partial
from pathlib import Path as FilePath
from typing import Final

from kvagents.framework.running.process import until_signal
from kvagents.framework.running.server import run_server
from kvagents.mqtt.io.listeners import Certificate, ListenAddress
from kvagents.mqtt.io.serve import Options, serve
from kvnode.client import Address
from kvnode.data.after_loop import AfterLoop

log: Final = logging.getLogger(__name__)


def prepared(
    listen: Mapping[str, Sequence[Address]],
    nodes: Sequence[str],
    *,
    certfile: str | None,
    keyfile: str | None,
    cafile: str | None,
    users: str | None,
    data: str | None,
    name: str | None,
    log_level: str,
    insecure: bool,
    cluster_users: bool,
    will_grace: float | None = None,
    acl: str | None = None,
    allow_anonymous: bool = False,
) -> AfterLoop:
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
    )
    return AfterLoop(lambda: run_server("mqtt", log_level, partial(_until_signal, options)))


async def _until_signal(options: Options) -> None:
    async with until_signal() as tasks:
        addresses = await tasks.start(partial(serve, options))
        log.info("listening", extra={"address": ", ".join(map(str, addresses)), "nodes": ", ".join(options.nodes)})
        gc.freeze()  # objects created during startup live forever, so the collector can skip them
