"""Real nodes that come back with less than their peers have, as scripts meet them."""

from __future__ import annotations

import json
import shutil
import subprocess
import sys
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from kvnode.client import sync
from kvnode.testing.processes import NodeProcess, environment, run_kv
from tests.support.commands import Result, kv_here
from tests.support.nodes import status, wait_for

__all__ = ["kv_here"]

pytestmark = pytest.mark.integration

Kv = Callable[..., Result]


def test_a_node_that_starts_dials_the_members_and_says_if_it_is_alone(tmp_path: Path, kv_here: Kv) -> None:
    def wait_current(node: NodeProcess) -> Result:
        return kv_here("wait", "--current", "--format", "json", "--node", node.address)

    with NodeProcess("attic", tmp_path) as attic, NodeProcess("cellar", tmp_path, peers=[attic.listen]) as cellar:
        wait_for(lambda: len(status(attic)["members"]) == 2, "both are members")
        kv_here("add", "visits", "1", "--counter", "--ack", "all", "--node", cellar.address)
        attic.kill()
        kv_here("set", "door", "open", "--node", cellar.address)
        with NodeProcess("attic", tmp_path) as moved:  # at a new port, so that the cellar cannot dial it
            assert wait_current(moved).json == {"alone": False, "members_away": 0}
            assert kv_here("get", "door", "--node", moved.address).out == "open\n"
        cellar.kill()
        attic.start()
        alone = wait_current(attic)
        assert alone.json == {"alone": True, "members_away": 1}
        assert "has reached no peer" in alone.err
        reset = kv_here("delete", "--recursive", "--yes", "visits", "--node", attic.address)
        assert "reset has not reached cellar" in reset.err


def test_a_node_with_keys_and_an_empty_store_dials_its_members(tmp_path: Path, kv_here: Kv) -> None:
    with (
        NodeProcess("attic", tmp_path, socket=tmp_path / "a.sock") as attic,
        NodeProcess("cellar", tmp_path, socket=tmp_path / "c.sock", peers=[attic.listen]) as cellar,
    ):
        admin = {"XDG_CONFIG_HOME": str(tmp_path / "admin")}
        run_kv("cluster", "provision", str(attic.socket), str(cellar.socket), "--timeout", "60", env=admin)
        kv_here("set", "door", "open", "--node", cellar.address)
        wait_for((attic.data / "members").exists, "the addresses are saved")
        cellar.kill()
        attic.kill()
        for file in attic.data.iterdir():
            if file.name not in ("key.pem", "trust", "members"):
                file.unlink()
        with NodeProcess("attic", tmp_path, socket=attic.socket) as moved:  # the cellar cannot dial its new port
            wait_for(lambda: not status(moved)["starting"], "it has tried the cellar")
            alone = status(moved)
            assert (alone["current"], alone["members_away"]) == (False, 1)
            assert [peer["name"] for peer in alone["peers"]] == ["cellar"]
            cellar.start()
            kv_here("wait", "--current", "--timeout", "60", "--node", moved.address)
            assert kv_here("get", "door", "--node", moved.address).out == "open\n"


def test_the_far_node_of_a_chain_is_relayed(tmp_path: Path) -> None:
    def state_of_c() -> list[str]:
        return [peer["state"] for peer in status(a)["peers"] if peer["name"] == "c"]

    with (
        NodeProcess("a", tmp_path, args=["--no-discover"]) as a,
        NodeProcess("b", tmp_path, peers=[a.listen], args=["--no-discover"]) as b,
    ):
        with NodeProcess("c", tmp_path, peers=[b.listen], args=["--no-discover"]):
            wait_for(lambda: state_of_c() == ["relayed"], "c is relayed")
        wait_for(lambda: state_of_c() == ["unlinked"], "c is unlinked")


@pytest.fixture
def node_with_eva(tmp_path: Path) -> Iterator[NodeProcess]:
    """A secured node with a user who may read only ``home``."""
    eva_socket = f"--user-socket=eva:600={tmp_path / 'eva.sock'}"
    with NodeProcess("n", tmp_path, socket=tmp_path / "n.sock", args=[eva_socket]) as node:
        user = ("--user", "eva", "job/eva", str(tmp_path / "eva"), "--grant", "eva", "read", "home.#")
        run_kv("cluster", "provision", str(node.socket), *user, env={"XDG_CONFIG_HOME": str(tmp_path / "admin")})
        yield node


def evas_watch(folder: Path) -> tuple[str, ...]:
    address = f"unix:{folder / 'eva.sock'}"
    return ("watch", "home", "--state", str(folder / "state"), "--snapshot", "--timeout", "1", "--node", address)


def restore(node: NodeProcess, backup: Path, kv: Kv) -> None:
    node.kill()
    kv("store", "restore", str(backup), "--data", str(node.data), "--force")
    node.start()


def test_a_user_with_few_rights_gets_no_false_delete_from_a_restored_node(
    tmp_path: Path, node_with_eva: NodeProcess, kv_here: Kv
) -> None:
    node, watch = node_with_eva, evas_watch(tmp_path)
    kv_here("store", "backup", str(tmp_path / "backup"), "--node", node.address)
    kv_here("set", "home.door", "open", "--node", node.address)
    assert "home.door" in kv_here(*watch).out
    restore(node, tmp_path / "backup", kv_here)
    before = (tmp_path / "state").read_bytes()
    failed = kv_here(*watch)
    assert (failed.code, failed.out) == (3, ""), failed.err
    assert "--allow-older" in failed.err
    assert (tmp_path / "state").read_bytes() == before
    assert "home.door gone" in kv_here(*watch, "--allow-older").out


def test_a_user_with_few_rights_does_not_see_a_deleted_entry_again(
    tmp_path: Path, node_with_eva: NodeProcess, kv_here: Kv
) -> None:
    node, watch = node_with_eva, evas_watch(tmp_path)
    kv_here("set", "home.door", "open", "--node", node.address)
    kv_here("store", "backup", str(tmp_path / "with-door"), "--node", node.address)
    assert "home.door" in kv_here(*watch).out
    kv_here("delete", "home.door", "--node", node.address)
    wait_for(lambda: not status(node)["tombstones"], "the delete is forgotten")
    kv_here("store", "backup", str(tmp_path / "without-door"), "--node", node.address)
    kv_here("set", "garden.gate", "open", "--node", node.address)
    assert "home.door gone" in kv_here(*watch).out
    restore(node, tmp_path / "with-door", kv_here)
    failed = kv_here(*watch)
    assert (failed.code, failed.out) == (3, ""), failed.err
    restore(node, tmp_path / "without-door", kv_here)  # this one lacks only what she cannot see
    resumed = kv_here(*watch)
    assert (resumed.code, resumed.out) == (0, "-- up to date --\n"), resumed.err


def test_a_running_watch_reports_a_gap_and_no_delete_when_its_node_has_a_new_disk(tmp_path: Path) -> None:
    with NodeProcess("n", tmp_path) as node:
        with sync.connect(node.address) as kv:
            kv.set("home.door", "open")
        words = ["watch", "home", "--format", "jsonl", "--timeout", "1", "--node", node.address]
        command = [sys.executable, "-m", "kvnode", *words]
        with subprocess.Popen(command, env=environment(), stdout=subprocess.PIPE, text=True) as watch:
            try:
                assert [next(iter(json.loads(watch.stdout.readline()))) for _ in range(2)] == ["path", "uptodate"]
                node.kill()
                shutil.rmtree(node.data)
                node.start()
                assert [next(iter(json.loads(watch.stdout.readline()))) for _ in range(2)] == ["gap", "uptodate"]
            finally:
                watch.kill()
