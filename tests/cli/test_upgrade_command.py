"""``kv cluster upgrade`` on real nodes."""

from __future__ import annotations

import json
import shutil
import subprocess
import sys
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest

from kvnode.data.upgrade import CLAIM
from kvnode.testing.processes import NodeProcess, environment
from tests.support.commands import Result
from tests.support.history import ROOT
from tests.support.nodes import Three, Writer, ask, dump_of, equal_dumps, linked, put, status, values, wait_for
from tests.support.releases import LAST_RELEASE, environment_of, unpacked, upcoming_version

pytestmark = [pytest.mark.integration, pytest.mark.timeout(300)]

Kv = Callable[..., Result]


def install(site: Path, version: str) -> None:
    """Make nodes with `site` on their path find this version installed."""
    shutil.rmtree(site, ignore_errors=True)
    info = site / f"kvnode-{version}.dist-info"
    info.mkdir(parents=True)
    (info / "METADATA").write_text(f"Name: kvnode\nVersion: {version}\n")


def claims(node: NodeProcess) -> dict[str, list]:
    return {path: found for path, found in values(dump_of(node)).items() if path.startswith(str(CLAIM))}


@pytest.fixture
def pair(tmp_path: Path) -> Iterator[tuple[NodeProcess, NodeProcess]]:
    install(tmp_path / "site", "7.0.0")
    (tmp_path / "b.yaml").write_text("discover: true\n")
    env = {"PYTHONPATH": str(tmp_path / "site")}
    a = NodeProcess("a", tmp_path, env=env)
    b = NodeProcess("b", tmp_path, env=env, peers=[a.address], args=["--config", str(tmp_path / "b.yaml")])
    with a, b:
        wait_for(lambda: status(a)["members"] == ["a", "b"], "both members")
        yield a, b


def test_nodes_restart_in_turn_and_only_once(pair, kv_here: Kv, tmp_path: Path) -> None:
    a, b = pair
    upgrade = ("cluster", "upgrade", "--node", a.address, "--format", "json")
    install(tmp_path / "site", "7.1.0")
    assert [row["state"] for row in kv_here(*upgrade, "--dry-run").json] == ["planned"] * 2
    with Writer(a, 0.05) as writer:
        rows = kv_here(*upgrade, "--run", f"echo $NODE >> {tmp_path}/order").json
    assert rows == [{"node": name, "before": "7.0.0", "after": "7.1.0", "state": "restarted"} for name in "ba"]
    assert (tmp_path / "order").read_text().split() == ["b", "a"]
    assert [status(node)["software"] for node in pair] == ["7.1.0"] * 2
    writer.check(values(equal_dumps(a, b)))
    assert not claims(b)
    assert [row["state"] for row in kv_here(*upgrade, "b").json] == ["current"]
    assert b.terminate() == 0


def test_nothing_restarts_when_it_is_unsafe(pair, kv_here: Kv, tmp_path: Path) -> None:
    a, b = pair
    sessions = [status(node)["session"] for node in pair]

    def refusal(*words: str) -> str:
        result = kv_here("cluster", "upgrade", "--force", "--node", a.address, *words)
        assert result.code
        return result.err.splitlines()[-1]

    assert "there is no node 'shed'" in refusal("shed")
    assert "failed for b with exit code 3" in refusal("--run", "exit 3")
    (tmp_path / "b.yaml").write_text("discover: perhaps\n")
    assert "b was not restarted: the installed version does not start" in refusal()
    assert not claims(a)

    put(b, str(CLAIM), {"holder": "root@shed", "session": "1"}, ack="all")
    assert "root@shed is already upgrading" in refusal()
    assert claims(a)
    ask(a, lambda kv: kv.delete(CLAIM))
    assert status(b)["session"] == sessions[1]

    assert "b was not ready within 0.5 s" in refusal("--run", f"kill -KILL {b.pid}", "--wait", "0.5")
    wait_for(lambda: not any(peer["reachable"] for peer in status(a)["peers"]), "the link to end")
    assert "cannot reach b" in refusal()
    assert status(a)["session"] == sessions[0]


def test_the_only_copy_in_memory_is_not_thrown_away(kv_here: Kv, tmp_path: Path) -> None:
    with NodeProcess("a", tmp_path, args=["--store", "memory"]) as node:
        assert "a restart would lose them" in kv_here("cluster", "upgrade", "--force", "--node", node.address).err


@pytest.mark.proof
@pytest.mark.needs("git:history")
def test_the_upcoming_version_runs_beside_the_last_release(tmp_path: Path) -> None:
    def own_kv(node: NodeProcess, *words: str) -> str:
        command = [sys.executable, "-m", "kvnode", *words, "--node", node.address, "--format", "json"]
        return subprocess.run(command, env=environment(node.env), stdout=subprocess.PIPE, text=True, check=False).stdout

    versions = {"a": LAST_RELEASE, "b": LAST_RELEASE, "c": upcoming_version()}
    install(tmp_path / "site", versions["c"])
    a = NodeProcess("a", tmp_path, env=environment_of(unpacked(versions["a"], tmp_path)))
    b = NodeProcess("b", tmp_path, env=environment_of(unpacked(versions["b"], tmp_path)), peers=[a.address])
    c = NodeProcess("c", tmp_path, env={"PYTHONPATH": str(tmp_path / "site")}, peers=[a.address, b.address])
    with a, b, c:
        wait_for(lambda: all(len(linked(node)) == 2 for node in (a, b, c)), "all links")
        for node in (a, b, c):
            put(node, f"from.{node.name}", 1, ack="all")
        assert {"from.a", "from.b", "from.c"} <= values(equal_dumps(a, b, c)).keys()
        for node in (a, b):
            assert f"c runs {versions['c']}" in own_kv(node, "doctor")
            plan = json.loads(own_kv(node, "cluster", "upgrade", "--dry-run"))
            assert {row["node"]: row["before"] for row in plan} == versions


@pytest.mark.needs("git:history")
def test_nodes_of_the_last_release_restart_into_this_one_under_load(tmp_path: Path, kv_here: Kv) -> None:
    installed = tmp_path / "installed"
    installed.symlink_to(unpacked(LAST_RELEASE, tmp_path))
    upcoming = tmp_path / "upcoming"
    install(upcoming, upcoming_version())
    for name in ("kvnode", "schema"):
        (upcoming / name).symlink_to(ROOT / name)
    with ExitStack() as stack:
        three = Three(stack, tmp_path, env=environment_of(installed))
        three.wait_linked()
        a, b, c = three.all
        with Writer(a, 0.05) as on_a, Writer(b, 0.05) as on_b, Writer(c, 0.05) as on_c:
            writers = (on_a, on_b, on_c)
            on_a.wait(20)
            installed.unlink()
            installed.symlink_to(upcoming)
            rows = kv_here("cluster", "upgrade", "--node", a.address, "--format", "json", "--wait", "90").json
            expected = {"before": LAST_RELEASE, "after": upcoming_version(), "state": "restarted"}
            assert rows == [{"node": name, **expected} for name in "bca"]
            for writer in writers:
                writer.wait(20)
        found = values(equal_dumps(a, b, c))
        for writer in writers:
            writer.check(found)
        assert all(not status(node)["reports"] and not status(node)["conflicts"] for node in three.all)
