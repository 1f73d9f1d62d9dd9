"""Node startup: loads the store and opens the listening sockets."""

from __future__ import annotations

import logging
import os
import secrets
import socket
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager, suppress
from pathlib import Path
from typing import Final

import anyio
import anyio.to_thread

from kvnode.core.effects import Now
from kvnode.core.entry import plain
from kvnode.core.limits import Limits
from kvnode.core.messages import METERED
from kvnode.core.path import Path as TreePath
from kvnode.core.replica import Replica
from kvnode.core.view import VIEW_META, WHOLE_TREE
from kvnode.data.clock import SYSTEM, Clock
from kvnode.data.system.user_folders import sandbox
from kvnode.data.system.versions import installed_version
from kvnode.node.config.model import EACH_AGENT, SERVICE_SOCKET_DIR, NodeConfig
from kvnode.node.config.view import expand_view
from kvnode.security.identity import Identity, IdentityError
from kvnode.store.base import Store, StoreError, StoreReadOnly
from kvnode.store.memory import MemoryStore
from kvnode.store.sqlite import FILE_NAME
from kvnode.store.wal_store import WalStore, log_bytes_within
from kvnode.transport.address import Address
from kvnode.transport.base import Listener
from kvnode.transport.connection import ListenFailed
from kvnode.transport.tcp import TcpTransport

from .clock import NodeClock
from .errors import StartError
from .status import software_feature

_log: Final = logging.getLogger(__name__)


def load_replica(
    config: NodeConfig, store: Store, now: Now, random_bits: Callable[[int], int] = secrets.randbits
) -> Replica:
    """Load the store. This may take long, so call it on a worker thread."""
    limits = Limits(
        max_value_bytes=config.limits.max_value_bytes,
        max_batch_changes=config.limits.max_batch_changes,
        max_skew_ms=config.limits.max_skew_ms,
        max_lazy_ms=config.limits.max_lazy_ms,
    )
    loaded = store.load()
    if loaded.doubts:
        _log.warning("the store is damaged", extra={"found": len(loaded.doubts), "last": loaded.doubts[-1]})
    features = [software_feature(installed_version())]
    if config.metered:
        features.append(METERED)
    stored_view = plain(loaded.meta.get(VIEW_META, WHOLE_TREE))
    replica = Replica(
        config.name,
        session=random_bits(64),
        random_bits=random_bits,
        now=now,
        limits=limits,
        loaded=loaded,
        cluster=config.cluster,
        features=features,
        view=expand_view(config.name, config.view, stored_view if isinstance(stored_view, list) else ()),
    )
    if replica.state.view is not None and replica.state.view_changed:
        _check_new_view(replica)
    return replica


def _check_new_view(replica: Replica) -> None:
    """Refuse a view that would drop entries, since this node may have the only copy. Raises StartError."""
    name = replica.name
    advice = "run it with the old setting until kv status shows no lag, then start with an empty data folder"
    if name in replica.members():
        raise StartError(f"{name} is a full member and cannot take a view; {advice}, after kv node retire {name}")
    for _, siblings in replica.tree.scan():
        if not replica.state.in_view(path := siblings[0].details.path):
            raise StartError(f"{name} holds entries outside the new view, such as {TreePath(path)}; {advice}")


@asynccontextmanager
async def opened(config: NodeConfig, clock: Clock = SYSTEM) -> AsyncIterator[tuple[Store, Replica]]:
    """Open the store, and yield it with the replica loaded from it. Raises StartError."""
    log_bytes = log_bytes_within(config.limits.max_memory_bytes)
    store: Store = MemoryStore() if config.data_dir is None else WalStore(config.data_dir, log_bytes=log_bytes)
    try:
        try:
            replica = await anyio.to_thread.run_sync(load_replica, config, store, NodeClock(clock).now())
        except StoreError as err:
            raise StartError(str(err)) from err
        yield store, replica
    finally:
        with anyio.CancelScope(shield=True):
            await anyio.to_thread.run_sync(store.close)


def identity_of(config: NodeConfig) -> Identity | None:
    """Load the node's identity, or return None outside a secured cluster. Raises StartError for damaged files."""
    try:
        return None if config.data_dir is None else Identity.load(config.data_dir)
    except PermissionError as err:  # the folder cannot be entered at all
        raise StartError(str(StoreReadOnly(os.path.join(config.data, FILE_NAME), str(err.strerror)))) from None
    except IdentityError as err:
        raise StartError(str(err)) from None


@asynccontextmanager
async def listening(config: NodeConfig, identity: Identity | None = None) -> AsyncIterator[list[Listener]]:
    """Open and yield the listeners: TCP first, then the Unix socket if possible. Raises StartError."""
    address = config.listen_address
    if not address.is_loopback and not config.insecure and identity is None:
        raise StartError(
            f"{address} can be reached by others, and this node is not in a secured cluster: join one first "
            "(kv node join), or allow it with --insecure"
        )
    transport = TcpTransport()
    listeners: list[Listener] = []
    try:
        listeners.append(await transport.listen(address))
        own = await _local_socket(config, transport)
        if own is not None:
            listeners.append(own)
        for found in (one for one in config.user_sockets if one.user != EACH_AGENT):
            local = TcpTransport(socket_mode=found.mode)
            listeners.append(await local.listen(Address("unix", path=str(found.path))))
        yield listeners
    except ListenFailed as err:
        flag = "--socket" if listeners else "--listen"
        raise StartError(f"cannot listen on {err}; choose another address with {flag}") from err
    finally:
        with anyio.CancelScope(shield=True):
            for listener in listeners:
                await listener.aclose()


async def _local_socket(config: NodeConfig, transport: TcpTransport) -> Listener | None:
    """Open the Unix socket. Raises ListenFailed if it was configured explicitly; ``auto`` only reports failure."""
    path = config.socket_path
    if path is None:
        return None
    if config.socket != "auto":
        return await transport.listen(Address("unix", path=str(path)))
    why = "this system has no Unix sockets"
    is_sandboxed = sandbox(os.environ) is not None
    fallback = path if is_sandboxed else SERVICE_SOCKET_DIR / f"{config.name}.sock"
    for candidate in dict.fromkeys((path, fallback)):
        if not hasattr(socket, "AF_UNIX"):
            break
        try:
            _make_folder(candidate.parent, with_parents=is_sandboxed)
            return await transport.listen(Address("unix", path=str(candidate)))
        except (OSError, ListenFailed) as err:
            why = f"{candidate}: {err.strerror.lower() if isinstance(err, OSError) and err.strerror else err}"
    _log.warning("no local socket", extra={"why": why})
    return None


def _make_folder(path: Path, *, with_parents: bool) -> None:
    with suppress(FileExistsError):
        path.mkdir(mode=0o700, parents=with_parents)
