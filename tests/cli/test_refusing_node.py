"""No command advises starting a node that is running, and has turned it away."""

from __future__ import annotations

import socket
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from pathlib import Path

import anyio
import pytest

from kvagents.framework.cli.systemd import is_secured
from kvnode.cli.console import Console
from kvnode.client import Unavailable, parse_address, sync
from kvnode.node.diagnosis.facts import probe
from kvnode.testing.processes import NodeProcess
from tests.support.commands import Result

pytestmark = pytest.mark.integration
Kv = Callable[..., Result]
MOST_CLIENTS = 4


@pytest.fixture
def node(tmp_path: Path) -> Iterator[NodeProcess]:
    with NodeProcess("a", tmp_path, args=["--limits-max-connections", str(2 * MOST_CLIENTS)]) as running:
        yield running


def test_a_node_that_is_full(node: NodeProcess, kv_here: Kv) -> None:
    address = parse_address(node.address)
    console = Console()
    console.node = node.address
    with ExitStack() as stack:
        for _ in range(MOST_CLIENTS):
            stack.enter_context(sync.connect(node.address))
        assert kv_here("doctor", "--node", node.address).out.splitlines() == [
            f"error    node: the node at {address} is running, but cannot be examined: "
            "this node already serves 4 clients",
            "         close some connections, or raise its limits.max_connections",
        ]
        assert anyio.run(probe, address) is None, "its port works, and it takes peers"
        with pytest.raises(Unavailable, match="already serves"):
            anyio.run(is_secured, console)

        for _ in range(2 * MOST_CLIENTS):  # it now closes connections without a word
            stack.enter_context(socket.create_connection((address.host, address.port)))
        assert "it hangs or has too many connections" in kv_here("doctor", "--node", node.address).out
