"""What the commands say about a node that is behind, deep, or full."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from kvnode.client import Put, errors, sync
from kvnode.client.host import ThreadBridge
from kvnode.testing.processes import NodeProcess
from tests.cli.fake import FakeClient, reading
from tests.support.commands import Result

Kv = Callable[..., Result]


@pytest.mark.parametrize("command", ["get", "list", "tree"])
def test_a_read_warns_while_the_node_is_behind(kv: Kv, fake: FakeClient, command: str) -> None:
    fake.put(reading("x", 1))
    assert not kv(command, "x").err
    fake.behind = 12
    assert "catching up, behind by 12 changes" in kv(command, "x").err
    assert "catching up, behind by 12 changes" in kv(command, "missing").err


def test_status_names_the_backlog_and_a_script_can_wait(kv: Kv, fake: FakeClient) -> None:
    fake.answer = {"node": "a", "cluster": "c", "peers": [], "current": True, "behind": 12}
    assert kv("status").out.startswith("node a of cluster c: catching up, behind by 12 changes\n")
    late = kv("wait", "--current", "--timeout", "0.05")
    assert late.code == 1
    assert "the node to catch up" in late.err
    fake.answer["behind"] = 0
    assert kv("wait", "--current").code == 0
    assert kv("wait").code == kv("wait", "x", "--current").code == 2


def test_a_recursive_delete_says_how_far_it_got(kv: Kv, fake: FakeClient, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("kvnode.client.subtrees.BATCH_PATHS", 2)
    fake.put(*(reading(f"d.k{number}", number) for number in range(5)))
    batch = fake.batch

    async def once(*args: Any, **options: Any) -> None:
        await batch(*args, **options)
        fake.fails = errors.unavailable("the node is gone")

    monkeypatch.setattr(fake, "batch", once)
    result = kv("delete", "--recursive", "d", "--yes")
    assert result.code == 3
    assert "stopped after deleting 2 values, up to d.k1" in result.err


@pytest.mark.integration
def test_a_real_node_lists_branches_and_keeps_its_memory_limit(
    kv_here: Kv, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    with NodeProcess("a", tmp_path) as node, sync.connect(node.address) as client:
        client.batch([Put(f"site.hall.k{number}", number) for number in range(2_000)], timeout=60)
        at = ("--node", node.address)
        assert kv_here("tree", "site", "--depth", "1", *at).out == "hall  (2000 values below)\n"
        assert "lie deeper" in kv_here("list", "site", "--depth", "1", *at).err
        client.set("site.hall", 1)
        below = kv_here("tree", "site", "--depth", "1", "--format", "json", *at).json["below"]
        assert below == [{"element": "hall", "value": 1, "count": 2_000}]
        crossings = []
        call = ThreadBridge.call
        monkeypatch.setattr(ThreadBridge, "call", lambda *args: crossings.append(1) or call(*args))
        assert len(list(client.tree("site"))) == 2_001
        assert len(crossings) < 20
    with NodeProcess("a", tmp_path, port=node.port, args=["--limits-max-memory-bytes", "1000000"]):
        refused = kv_here("set", "new", "1", *at)
        assert refused.code == 4
        assert "takes no new values" in refused.err
        assert "takes no new values" in kv_here("doctor", *at).out
        assert kv_here("delete", "--recursive", "site", "--yes", *at).code == 0
