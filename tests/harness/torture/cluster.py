"""The nodes of a torture run: real processes on the hosts of a network, and their final state."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any, Final

from kvnode.testing.processes import NodeProcess, run_kv

from .history import LAZY_MS, MIRRORED
from .network import Network

SUBSCRIBER: Final = "subscriber"


class Cluster:
    """The nodes by name. Clients connect through Unix sockets, which partitions do not affect."""

    def __init__(self, network: Network, folder: Path, sockets: Path) -> None:
        self.network: Final = network
        self.folder: Final = folder
        self.nodes: Final = {host: _node(network, host, folder, sockets) for host in network.hosts}
        self.subscriber_token = ""
        """In a secured cluster, the password with which :data:`SUBSCRIBER` logs in to a broker."""

    def secure(self) -> None:
        """Secure and lock the running cluster, and restart it, so that no unencrypted link is left."""
        admin = {"XDG_CONFIG_HOME": str(self.folder / "admin")}
        run_kv(
            "cluster", "provision", *(str(node.socket) for node in self.nodes.values()), "--timeout", "60", env=admin
        )
        at_first_node = ("--node", next(iter(self.nodes.values())).address, "--timeout", "60")
        run_kv("user", "add", SUBSCRIBER, *at_first_node, env=admin)
        run_kv("grant", SUBSCRIBER, "read", f"{MIRRORED}.#", *at_first_node, env=admin)
        self.subscriber_token = run_kv("user", "token", SUBSCRIBER, "mqtt", *at_first_node, env=admin).stdout.strip()
        run_kv("cluster", "lock", *at_first_node, env=admin)
        self.restart_all()

    def start(self, name: str, *, moved: bool = False) -> None:
        """Start a node. If `moved`, no peer can dial it, and it knows them only from its store.

        Behind proxies, nodes must not use the addresses that they learn, so there it starts as usual.
        """
        node = self.nodes[name]
        peers = node.peers
        args = node.args
        if moved and self.network.kind == "namespaces":
            node.peers = ()
            node.args = (*args, "--listen", f"{node.listen.rpartition(':')[0]}:{node.port + 1}")
        try:
            node.start()
        finally:
            node.peers = peers
            node.args = args

    def dumps(self) -> dict[str, str]:
        """Return the canonical dump of each node."""
        return self._of_each(NodeProcess.dump)

    def restart_all(self) -> None:
        """Kill all nodes at once, as a power cut does, and start them again."""
        for node in self.nodes.values():
            node.kill()
        self._of_each(NodeProcess.start)

    def _of_each(self, ask: Callable[[NodeProcess], Any]) -> dict[str, Any]:
        with ThreadPoolExecutor(len(self.nodes)) as threads:
            return dict(zip(self.nodes, threads.map(ask, self.nodes.values()), strict=True))


def _node(network: Network, host: str, folder: Path, sockets: Path) -> NodeProcess:
    place = network.place(host)
    return NodeProcess(
        host,
        folder,
        listen=place.listen,
        peers=place.peers,
        wrapper=place.wrapper,
        socket=sockets / host,
        args=place.args,
        env={"KVNODE_LIMITS_MAX_LAZY_MS": str(LAZY_MS)},
    )


@contextmanager
def running_cluster(network: Network, folder: Path, sockets: Path) -> Iterator[Cluster]:
    """Run a node on each host of the network, and kill them afterwards."""
    cluster = Cluster(network, folder, sockets)
    with ExitStack() as stack, ThreadPoolExecutor(len(cluster.nodes)) as threads:
        list(threads.map(stack.enter_context, cluster.nodes.values()))
        yield cluster


def is_quiet(statuses: Sequence[dict[str, Any]]) -> bool:
    """Return whether all nodes report that they are current, fully linked, and that no peer lags."""
    names = {status["node"] for status in statuses}
    return all(
        status["current"]
        and set(status["members"]) >= names
        and {peer["name"] for peer in status["peers"] if peer["lag"] == 0 and not peer.get("gathered")}
        >= names - {status["node"]}
        for status in statuses
    )
