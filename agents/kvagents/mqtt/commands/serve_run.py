"""Runs the broker for ``kv mqtt serve``. Imported lazily."""

from __future__ import annotations

import gc
import logging
from collections.abc import Mapping, Sequence
from dataclasses import replace
from functools import partial
from pathlib import Path as FilePath
from typing import Final

import anyio

from kvagents.framework.running.late_key import run_with_key
from kvagents.mqtt.io.listeners import Certificate, ListenAddress
from kvagents.mqtt.io.serve import CONNECTIONS, Options, serve
from kvnode.client import Address
from kvnode.data.system.descriptors import SPARE, raise_limit

log: Final = logging.getLogger(__name__)

COLLECT_EVERY: Final = 20_000
"""The number of new objects after which Python looks for garbage. Most messages of a burst are gone by then."""


async def run_broker(
    listen: Mapping[str, Sequence[Address]],
    nodes: Sequence[str],
    *,
    certfile: str | None = None,
    keyfile: str | None = None,
    cafile: str | None = None,
    users: str | None = None,
    data: str | None = None,
    name: str | None = None,
    insecure: bool = False,
    cluster_users: bool = False,
    will_grace: float | None = None,
    acl: str | None = None,
    allow_anonymous: bool = False,
    address: str | None = None,
    kv_login: Sequence[str] = (),
) -> None:
    """Run the broker. `listen` maps each listener option to its addresses."""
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
        kv_logins=tuple(kv_login),
    )
    await run_with_key(partial(_run, options), folder, nodes, "kv mqtt install")


async def _run(options: Options) -> None:
    options = replace(options, max_files=raise_limit(CONNECTIONS * len(options.places) + SPARE))
    async with anyio.create_task_group() as tasks:
        addresses = await tasks.start(serve, options)
        log.info("listening", extra={"address": ", ".join(map(str, addresses)), "nodes": ", ".join(options.nodes)})
        gc.freeze()  # objects created during startup live forever, so the collector can skip them
        gc.set_threshold(COLLECT_EVERY)
