"""Whole nodes, as `kv node run` starts them, joined by a cable."""

from __future__ import annotations

import random
from pathlib import Path

import pytest

from kvnode.cli.processes.proxy import proxy_thread
from kvnode.security.identity import Identity
from kvnode.security.keys import PrivateKey
from kvnode.security.statements import NODE
from kvnode.security.trustset import add_admin, new_set
from tests.harness.cable import Cable, Noise
from tests.serial.nodes import node, until_peer, until_value, value_at

pytestmark = [pytest.mark.anyio, pytest.mark.parametrize("anyio_backend", ["asyncio"])]


def secure(folder: Path, *names: str) -> None:
    owner, admin = PrivateKey.generate(), PrivateKey.generate()
    keys = {name: PrivateKey.generate() for name in names}
    trust = new_set(owner, 1)
    add_admin(trust, owner, admin, "test", 2)
    for name, key in keys.items():
        trust.sign(admin, NODE, name, {"key": key.public}, 3)
    for name, key in keys.items():
        (folder / name).mkdir()
        Identity.create(folder / name, key, trust)


@pytest.mark.slow
@pytest.mark.parametrize("baud", [115200, pytest.param(9600, marks=pytest.mark.proof)])
async def test_a_chain_of_tcp_serial_and_tcp_converges_despite_faults(tmp_path: Path, baud: int) -> None:
    with Cable(tmp_path, baud, Noise(1e-4, 1e-5)) as cable:
        left, right = (f"serial:{port}?baud={baud}" for port in cable.ports)
        async with (
            node(tmp_path, "b", left) as (b, at_b),
            node(tmp_path, "c", right) as (_, at_c),
            node(tmp_path, "a", at_b) as (a, _),
            node(tmp_path, "d", at_c) as (d, _),
        ):
            for number in range(20):
                await a.set(f"a.n{number}", number)
                await d.set(f"d.n{number}", number)
                cable.inject(number % 2, random.Random(number).randbytes(30))
            await until_value(d, "a.n0", 0)
            cable.unplug()
            await until_peer(b, lambda row: "no such port" in row["error"])
            await d.delete("a.n0")
            cable.plug()
            await until_value(a, "a.n0", None)
            for number in range(1, 20):
                await until_value(d, f"a.n{number}", number)
                await until_value(a, f"d.n{number}", number)
            await a.set("everywhere", 1, ack="all", timeout=60)
            assert await value_at(d, "everywhere") == 1
        assert cable.noise.faults


@pytest.mark.slow
@pytest.mark.parametrize("mode", ["plain", "key", "tls", "rs485"])
async def test_two_nodes_link_again_after_a_restart(tmp_path: Path, mode: str) -> None:
    (tmp_path / "key").write_text("5a" * 32)
    options = {"key": f"?key={tmp_path}/key", "rs485": "?half=1"}.get(mode, "")
    if mode == "tls":
        secure(tmp_path, "a", "b")
    with Cable(tmp_path, 115200, two_wire=mode == "rs485") as cable:
        async with node(tmp_path, "a", f"serial:{cable.ports[0]}{options}") as (a, _):
            for run in range(2):
                async with node(tmp_path, "b", f"serial:{cable.ports[1]}{options}") as (b, _):
                    await b.set("door", ["unlocked", "unlocked", run])
                    await until_value(a, "door", ["unlocked", "unlocked", run])
        assert (b"unlocked" in cable.sent[1]) == (mode in ("plain", "rs485"))


@pytest.mark.slow
@pytest.mark.parametrize("leads", [True, False])
@pytest.mark.parametrize("in_another_cluster", [True, False])
async def test_a_secured_node_refuses_a_stranger(tmp_path: Path, monkeypatch, leads, in_another_cluster) -> None:
    role = property(lambda connection: connection.peer.endswith("ttyA") == leads)
    monkeypatch.setattr("kvnode.transport.serial.SerialConnection.leads", role)
    secure(tmp_path, "a")
    if in_another_cluster:
        secure(tmp_path, "b")
    with Cable(tmp_path) as cable:
        async with (
            node(tmp_path, "b", f"serial:{cable.ports[1]}") as (b, _),
            node(tmp_path, "a", f"serial:{cable.ports[0]}") as (a, _),
        ):
            await until_peer(a, lambda row: any(word in row["error"] for word in ("cluster", "TLS", "closed")))
            assert await value_at(a, "@.nodes.b") is None
            assert await value_at(b, "@.nodes.a") is None


async def test_a_cable_stands_in_while_the_network_is_down(tmp_path: Path) -> None:
    with Cable(tmp_path, 115200) as cable:
        near, far = (f"serial:{port}" for port in cable.ports)
        async with node(tmp_path, "a", near) as (a, at_a):
            with proxy_thread(int(at_a.rpartition(":")[2])) as network:
                async with node(tmp_path, "b", far, network.address) as (b, _):
                    for step, way in ((network.cut, far), (network.heal, network.address)) * 2:
                        step()
                        await until_peer(b, lambda row, way=way: (row["address"], row["state"]) == (way, "linked"))
                        await a.set("way", way)
                        await until_value(b, "way", way)


@pytest.mark.proof
@pytest.mark.timeout(300)
@pytest.mark.parametrize("half", [0, 1])
async def test_a_busy_line_stays_linked_and_a_cut_one_is_noticed(tmp_path: Path, caplog, half: int) -> None:
    with Cable(tmp_path, 9600, two_wire=bool(half)) as cable:
        near, far = (f"serial:{port}?baud=9600&half={half}" for port in cable.ports)
        async with node(tmp_path, "a", near) as (a, _), node(tmp_path, "b", far) as (b, _):
            await a.set("large", "x" * 20_000, ack="peer:1", timeout=100)
            assert len(cable.sent[0]) < 35_000, "sent once"
            assert "blocks the line" in caplog.text
            cable.cut = True
            await a.set("meanwhile", 1)
            await until_peer(a, lambda row: "nothing arrives" in row["error"])
            cable.cut = False
            await until_value(b, "meanwhile", 1)
