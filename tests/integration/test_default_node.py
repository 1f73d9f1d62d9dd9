"""A script finds the node and the key that ``kv`` finds, and both can wait for a node that is still starting."""

from __future__ import annotations

import shutil
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest

from kvnode.cli.connecting import session
from kvnode.cli.processes.ports import free_port
from kvnode.client import Refused, Unavailable, sync
from kvnode.client.identity import identity_in
from kvnode.service import local_node
from kvnode.testing.processes import NodeProcess
from tests.support.commands import kv_here

__all__ = ["kv_here"]
pytestmark = pytest.mark.integration


@pytest.fixture
def home(monkeypatch: pytest.MonkeyPatch) -> Iterator[Path]:
    """A user's home on a machine without nodes."""
    with tempfile.TemporaryDirectory(prefix="kv-", dir="/tmp") as folder:  # a socket's path must be short
        for name in ("HOME", "XDG_CONFIG_HOME", "XDG_RUNTIME_DIR", "XDG_STATE_HOME"):
            monkeypatch.setenv(name, folder)
        monkeypatch.delenv("KV_NODE", raising=False)
        monkeypatch.delenv("KV_COMPOSE_DIR", raising=False)
        monkeypatch.setattr(local_node, "SERVICE_DIR", f"{folder}/service")
        monkeypatch.setattr(local_node, "DEFAULT_ADDRESS", f"127.0.0.1:{free_port()}")
        for name in ("kvnode", "service", "data"):
            Path(folder, name).mkdir(mode=0o700)
        yield Path(folder)


def node_in(home: Path, folder: str = "kvnode") -> NodeProcess:
    return NodeProcess("attic", home, listen=local_node.DEFAULT_ADDRESS, socket=home / folder / "attic.sock")


def secure(kv_here, node: NodeProcess, keys: Path) -> None:
    user = ("--user", "eva", "modbus/eva", str(keys), "--grant", "eva", "write", "home.#")
    assert kv_here("cluster", "provision", node.address, *user).code == 0


@pytest.mark.parametrize("place", ["kvnode", "service", "data/kvnode"])
def test_a_script_finds_a_secured_node(kv_here, home, place, monkeypatch):
    if place == "data/kvnode":
        (home / place).mkdir(mode=0o700)
        (home / ".env").write_text(f"KV_NAME=attic\nKV_DIR={home}/data\n")
    with node_in(home, place) as node:
        secure(kv_here, node, home / "keys")
        if place == "data/kvnode":
            (home / "kvnode/containers.env").symlink_to(home / ".env")
        with sync.connect() as kv:
            assert (kv.node, kv.user) == ("attic", None)


def test_a_script_with_a_key_of_its_own_keeps_to_that_keys_rights(kv_here, home):
    with node_in(home) as node:
        secure(kv_here, node, home / "keys")
        with sync.connect(identity=identity_in(home / "keys")) as kv, pytest.raises(Refused):
            kv.set("garage.door", "open")


def test_the_users_key_is_used_where_a_node_asks_for_one(kv_here, home, monkeypatch):
    with node_in(home) as node, NodeProcess("open", home) as unsecured:
        secure(kv_here, node, home / "keys")
        with pytest.raises(Unavailable, match="this cluster is secured"):
            sync.connect(node.listen)
        shutil.move(home / "keys", home / "kvnode/me")
        monkeypatch.setenv("KV_NODE", node.listen)
        for address in (None, node.listen):
            with sync.connect(address) as kv:
                assert kv.user == "eva"
        with sync.connect(unsecured.address) as kv:
            assert kv.node == "open"
        with pytest.raises(Unavailable, match="this cluster is secured"):
            sync.connect(identity=None)  # as an agent that has no key yet
        (home / "kvnode/me/trust").write_text("damaged")
        with pytest.raises(Unavailable, match="your key is unusable"):
            sync.connect()


def test_of_several_nodes_a_script_takes_only_the_one_at_the_usual_port(home):
    with (
        NodeProcess("a", home, socket=home / "kvnode/a.sock"),
        NodeProcess("b", home, socket=home / "kvnode/b.sock"),
    ):
        with pytest.raises(Refused, match="several nodes run here"):
            sync.connect()
        with node_in(home), sync.connect() as kv:
            assert kv.node == "attic"


def test_a_patient_script_finds_a_node_that_starts_later(home):
    with sync.connect(patient=True) as kv, NodeProcess("late", home, socket=home / "kvnode/late.sock"):
        kv.set("home.x", 1, timeout=60)
        assert kv.node == "late"


@pytest.mark.parametrize("command", ["set home.x 1", "status"])
def test_a_timeout_waits_for_a_node_that_is_starting(kv_here, home, command, monkeypatch):
    node = NodeProcess("late", home, socket=home / "kvnode/late.sock")
    open_client = session.open_client

    def start_after_the_search(address, timeout_s):
        if not node.is_running:
            node.start()
        return open_client(address, timeout_s)

    assert kv_here("get", "home.x").code == 3
    assert "no node could be reached" in kv_here("get", "home.x", "--timeout", "0.3").err
    monkeypatch.setattr(session, "open_client", start_after_the_search)
    try:
        done = kv_here(*command.split(), "--timeout", "60s")
    finally:
        node.kill()
    assert "late" in done.out
    assert "no node" not in done.out + done.err


def test_a_timeout_does_not_wait_for_a_node_that_wants_a_login(kv_here, home):
    with node_in(home) as node:
        secure(kv_here, node, home / "keys")
        assert kv_here("get", "home.x", "--node", node.listen, "--timeout", "1h").code == 4
