"""kvnode: three nodes, each linked to both others."""

from __future__ import annotations

import sys
from collections.abc import AsyncIterator, Awaitable, Mapping, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path
from typing import Any, ClassVar, Final

from bench.cluster import Cluster, until
from bench.credentials import provision
from bench.server import Server
from bench.wires import Wires
from kvnode.cli.benchmark.kv import KvStore
from kvnode.cli.benchmark.store import Store
from kvnode.client import connect
from kvnode.core.path import Path as KvPath
from kvnode.security.identity import Identity
from kvnode.testing.processes import free_port

ROOT: Final = KvPath.parse("bench")
RULES: Final = [[["home.+.temp", "bench.#"], [], "read"], [["home.+.lamp", "bench.#"], ["bench.safe.#"], "write"]]


@dataclass(frozen=True, slots=True)
class Access:
    """Extra arguments for ``kv node run`` and extra options for :func:`kvnode.client.connect`."""

    node_args: Sequence[str] = ()
    client_options: Mapping[str, Any] = field(default_factory=dict)


class Kv(Cluster):
    """Three nodes. If `secured`, every connection uses TLS and the client has only the rights in `RULES`."""

    ack: ClassVar[str]
    has_one_loop = True
    secured: ClassVar[bool] = True
    access: ClassVar[Access] = Access()

    def __init__(self, folder: Path, wires: Wires | None) -> None:
        super().__init__(folder, wires)
        self._ports: list[int] = []
        self._identities: dict[str, Identity] = provision(folder, "abc", RULES) if self.secured else {}

    async def start(self) -> None:
        self._ports = [free_port() for _ in range(3)]
        peers = self._peer_ports(self._ports)
        for node, name in enumerate("abc"):
            self.servers.append(Server(name, self._command(node, name, peers), self.folder, self._ports[node]))
        for server in self.servers:
            await server.start()
        for node in range(3):
            await until(partial(self.holds, node, 0))

    def _command(self, node: int, name: str, peers: Sequence[int]) -> list[str]:
        own = ["--name", name, "--data", str(self.folder / name), "--listen", f"127.0.0.1:{self._ports[node]}"]
        own += ["--socket", "none", "--log-level", "warning", "--advertise", f"127.0.0.1:{peers[node]}"]
        dial = [word for other in range(node) for word in ("--peer", f"127.0.0.1:{peers[other]}")]
        return [sys.executable, "-m", "kvnode", "node", "run", *own, *dial, *self.access.node_args]

    def _address(self, node: int) -> str:
        return f"127.0.0.1:{self._ports[node]}"

    def _options(self, user: str) -> dict[str, Any]:
        return {"identity": self._identities.get(user), **self.access.client_options}

    @asynccontextmanager
    async def store(self, node: int) -> AsyncIterator[KvStore]:
        async with connect(self._address(node), **self._options("user")) as client:
            yield KvStore(client, ROOT, self.ack)

    def export(self, store: Store) -> Awaitable[int]:
        assert isinstance(store, KvStore)
        return store.export()

    async def holds(self, node: int, count: int) -> bool:
        status, first = await self._status(node), await self._status(0)
        linked = sum(peer["state"] == "linked" for peer in status["peers"])
        has = status["entries"] >= max(count, first["entries"]) and not status["store"]["pending"]
        is_current = status["current"] and status.get("behind", 0) == 0
        return bool(has and is_current and linked >= len(self.servers) - 1)

    async def _status(self, node: int) -> dict[str, Any]:
        async with connect(self._address(node), timeout=1.0, **self._options("operator")) as client:
            return await client.status()


class KvDisk(Kv):
    """Acknowledged when the node has it on disk, the default."""

    name = "kvnode"
    durability = "on the node's disk"
    ack = "disk"


class KvPeer(Kv):
    """Acknowledged when another node has it on disk. As with etcd, the write then survives the loss of its node."""

    name = "kvnode-peer"
    durability = "on the disk of another node"
    ack = "peer:1"


class KvAll(Kv):
    """Acknowledged when all nodes have it on disk."""

    name = "kvnode-all"
    durability = "on the disks of all three nodes"
    ack = "all"


class KvPlain(KvDisk):
    """The default level without TLS and rights, like the other systems."""

    name = "kvnode-plain"
    secured = False


class KvMemory(Kv):
    """Acknowledged when the node has it in memory."""

    name = "kvnode-memory"
    durability = "none yet"
    ack = "memory"
