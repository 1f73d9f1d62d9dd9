"""An agent in a container replaces a dead predecessor at once, and never a live one.

Each container is a real process, with a host name and process IDs of its own. No lease runs out during a test.
"""

from __future__ import annotations

import os
import shutil
import signal
import socket
import subprocess
import sys
from contextlib import ExitStack
from pathlib import Path as FilePath

import anyio
import pytest

from kvagents.framework.claims.claim import Claim, Terms
from kvagents.framework.claims.process import Process
from kvagents.framework.machine import Machine
from kvagents.framework.running.run import serve
from kvnode.client.sync import connect
from kvnode.testing.processes import NodeProcess, environment
from tests.integration.test_agent_claims import Bell
from tests.support.nodes import wait_for

pytestmark = [pytest.mark.integration, pytest.mark.needs("unshare")]

UNSHARE = ("unshare", "--user", "--map-root-user", "--pid", "--uts", "--kill-child")
CLAIM = "@.claims.bell.b"


class LoudBell(Bell):
    """Prints when it starts to ring."""

    terms = Terms(lease_s=3600.0)

    def _turn(self, rings: bool) -> None:
        os.write(sys.stdout.fileno(), b"rings" if rings else b"silent")


class Container:
    """The agent as process 1 of its own namespaces."""

    def __init__(self, stack: ExitStack, node: NodeProcess, data: FilePath, host: str, log: FilePath) -> None:
        self._log = log
        command = [*UNSHARE, sys.executable, "-m", __name__, host, node.address, str(data)]
        self._unshare = subprocess.Popen(command, env=environment(), stdout=stack.enter_context(log.open("w")))
        stack.callback(self._unshare.wait)
        stack.callback(self._unshare.kill)

    def has_rung(self) -> bool:
        return "rings" in self._log.read_text()

    def signal(self, number: int) -> None:
        pid = self._unshare.pid
        os.kill(int(FilePath(f"/proc/{pid}/task/{pid}/children").read_text()), number)

    def kill(self) -> None:
        self.signal(signal.SIGKILL)
        self._unshare.wait()


@pytest.fixture
def node(tmp_path):
    with NodeProcess("attic", tmp_path) as started:
        yield started


@pytest.fixture
def data(tmp_path):
    (tmp_path / "bell").mkdir()
    return tmp_path / "bell"


@pytest.fixture
def start(node, tmp_path):
    with ExitStack() as stack:
        yield lambda data, host: Container(stack, node, data, host, tmp_path / f"{len(os.listdir(tmp_path))}.out")


def test_a_replaced_container_takes_over_although_its_node_was_replaced_too(node, data, start):
    first = start(data, "3f2a")
    wait_for(first.has_rung, "the first container")
    node.kill()
    first.kill()
    second = start(data, "9c41")
    node.start()
    wait_for(second.has_rung, "the successor")


def test_a_paused_container_keeps_its_claim_until_it_is_killed(node, data, start):
    first = start(data, "pi")
    wait_for(first.has_rung, "the first container")
    first.signal(signal.SIGSTOP)
    second = start(data, "pi")
    with connect(node.address) as kv:
        claim = Claim.from_value(kv.get(CLAIM).value)
        wait_for(lambda: kv.children(f"{CLAIM}.standby"), "the standby")
        assert Claim.from_value(kv.get(CLAIM).value) == claim
    assert not second.has_rung()
    assert Process.own(data).is_alive(claim)
    assert not Process.own(shutil.copytree(data, data.with_name("copy"))).knows_dead(claim)
    first.kill()
    wait_for(second.has_rung, "the successor")


if __name__ == "__main__":
    socket.sethostname(sys.argv[1])
    anyio.run(lambda: serve(LoudBell(), "b", [sys.argv[2]], machine=Machine(FilePath(sys.argv[3]))))
