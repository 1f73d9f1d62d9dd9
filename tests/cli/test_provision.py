"""``kv cluster provision`` on real nodes."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import anyio
import pytest

from kvnode.client import KvError, connect
from kvnode.client.identity import identity_in
from kvnode.security.statements import LOGIN
from kvnode.testing.processes import NodeProcess


def write_as(folder: Path, node: NodeProcess, path: str) -> None:
    async def write() -> None:
        async with connect(node.listen, identity=identity_in(folder)) as kv:
            await kv.set(path, 1, ack="peer:1", timeout=30)

    anyio.run(write)


@pytest.mark.integration
def test_it_secures_nodes_and_later_adds_only_what_is_missing(kv_here, tmp_path: Path, monkeypatch) -> None:
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))
    a = NodeProcess("a", tmp_path, socket=tmp_path / "a.sock")
    b = NodeProcess("b", tmp_path, socket=tmp_path / "b.sock", peers=[a.listen])
    keys = tmp_path / "keys"
    user = ("--user", "meters", "modbus/meters", str(keys), "--grant", "meters", "write", "home.meter.#")
    provision = ("cluster", "provision", a.address, b.address, "--format", "json", *user)
    with a, b:
        first = kv_here(*provision)
        assert first.json == {"added": ["a", "b", "meters"]}
        assert (tmp_path / "kvnode/admin/recovery-code").read_text().strip() not in first.err
        write_as(keys, b, "home.meter.power")
        with pytest.raises(KvError, match="may not write"):
            write_as(keys, a, "home.door")
        with pytest.raises(KvError, match="secured"):
            write_as(tmp_path, a, "home.door")

        kv_here("grant", "meters", "write", "home.door", "--node", a.address)
        assert kv_here("user", "token", "meters", "phone", "--node", a.address).code == 0
        lost = keys.rename(tmp_path / "lost")
        assert kv_here(*provision).json == {"added": ["meters"]}
        assert not identity_in(keys).trust.names(LOGIN), "agents get no password hashes"
        write_as(keys, b, "home.door")
        with pytest.raises(KvError):
            write_as(lost, b, "home.door")

        kv_here("user", "remove", "meters", "--node", a.address)
        assert kv_here(*provision).json == {"added": []}
        with pytest.raises(KvError):
            write_as(keys, b, "home.meter.power")


@pytest.mark.integration
def test_it_waits_for_a_node_that_is_starting(kv_here, tmp_path: Path, monkeypatch) -> None:
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path))
    node = NodeProcess("a", tmp_path, socket=tmp_path / "a.sock")
    assert kv_here("cluster", "provision", node.address, "--timeout", "0.1").code == 3
    with ThreadPoolExecutor() as pool:
        started = pool.submit(node.start)
        try:
            assert kv_here("cluster", "provision", node.address, "--timeout", "60").code == 0
        finally:
            started.result()
            node.kill()


@pytest.mark.parametrize(
    ("words", "message"),
    [("--user x modbus keys", "expected KIND/NAME"), ("--grant x read home", "no such --user")],
)
def test_mistakes_are_found_before_anything_changes(kv_here, tmp_path: Path, words: str, message: str) -> None:
    result = kv_here("cluster", "provision", str(tmp_path / "a.sock"), *words.split())
    assert result.code == 2
    assert message in result.err
