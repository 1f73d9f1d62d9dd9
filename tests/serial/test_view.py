"""The setting `view`, on whole nodes."""

from __future__ import annotations

import shutil
from pathlib import Path

import pytest

from kvnode.client import Put, Refused
from kvnode.core.path import ROOT
from kvnode.model.sources import LEVEL, Source
from kvnode.node.config.load import ConfigError, load
from kvnode.node.config.model import NodeConfig
from kvnode.node.config.view import expand_view
from kvnode.node.diagnosis.findings import of_status
from kvnode.node.errors import StartError
from kvnode.node.startup import opened
from tests.harness.cable import Cable
from tests.serial.nodes import node, until_value, value_at

pytestmark = pytest.mark.anyio
ATTIC = ("home.attic.#",)


@pytest.fixture
def anyio_backend() -> str:
    return "asyncio"


async def test_a_small_host_on_a_cable_holds_only_its_part(tmp_path: Path) -> None:
    with Cable(tmp_path, 115200) as cable:
        async with node(tmp_path, "a", f"serial:{cable.ports[0]}") as (a, at_a), node(tmp_path, "b", at_a) as (b, _):
            await b.set("home.cellar.temp", 9)
            await b.set("home.attic.temp", 21)
            async with node(tmp_path, "s", f"serial:{cable.ports[1]}", view=ATTIC) as (small, _):
                await until_value(small, "home.attic.temp", 21)
                await small.set("home.attic.fan", True, ack="peer:2", timeout=60)
                assert await value_at(b, "home.attic.fan") is True

                async def listed(path: str) -> list[str]:
                    async with small.tree(path) as rows:
                        return [str(row.path) async for row in rows]

                assert await listed("home") == ["home.attic.fan", "home.attic.temp"]
                for outside in (small.get, listed, lambda path: small.set(path, 1)):
                    with pytest.raises(Refused, match=r"this node holds only home\.attic\.#$"):
                        await outside("home.cellar.temp")
                assert (await small.status())["view"][0] == "home.attic.#"
                for client, peer in ((a, "s"), (small, "a")):
                    assert [row.result for row in await client.inspection.verify(ROOT, peer)] == ["equal"]
                    assert list(of_status(await client.status())) == []
        assert b"cellar" not in cable.sent[0]


@pytest.mark.parametrize("wider", [("home",), ()])
async def test_a_wider_view_fills_up_and_cannot_be_narrowed_again(tmp_path: Path, wider: tuple[str, ...]) -> None:
    async with node(tmp_path, "a") as (a, at_a):
        await a.set("home.cellar.temp", 9)
        async with node(tmp_path, "s", at_a, view=ATTIC) as (small, _):
            await small.set("home.attic.fan", True, ack="peer:1", timeout=60)
        async with node(tmp_path, "s", at_a, view=wider) as (small, _):
            await until_value(small, "home.cellar.temp", 9)
        assert await value_at(a, "home.cellar.temp") == 9
    with pytest.raises(StartError, match="such as home.cellar.temp" if wider else "kv node retire s"):
        async with opened(NodeConfig("s", str(tmp_path / "s"), view=ATTIC)):
            pass


@pytest.mark.parametrize("view", [ATTIC, ()])
async def test_a_store_of_schema_6_remembers_its_view(tmp_path: Path, view: tuple[str, ...], monkeypatch) -> None:
    monkeypatch.setattr("kvnode.node.config.view._OF_DEVICES", ())  # as when the store was written
    shutil.copy(Path(__file__).with_name("attic-view.sqlite"), tmp_path / "kv.sqlite")
    async with opened(NodeConfig("s", str(tmp_path), view=view)) as (_, replica):
        assert replica.tree.at(("home", "attic", "fan"))
        assert replica.state.doubted == (view != ATTIC)


async def test_an_older_view_gains_the_declarations_and_keeps_its_values(tmp_path: Path) -> None:
    (tmp_path / "s").mkdir()
    shutil.copy(Path(__file__).with_name("attic-view.sqlite"), tmp_path / "s/kv.sqlite")
    async with node(tmp_path, "a") as (a, at_a):
        await a.set("@.about.home.attic.fan", {"name": "Fan"})
        async with node(tmp_path, "s", at_a, view=ATTIC) as (small, _):
            await until_value(small, "@.about.home.attic.fan", {"name": "Fan"})
            assert await value_at(small, "home.attic.fan") is not None


async def test_a_view_without_agents_commands_a_device_and_spares_its_reading(tmp_path: Path) -> None:
    source = Source("gpio/attic", ROOT / "agent", set=ROOT / ("home", "attic", "fan", "set"), accepts=LEVEL).value()
    async with node(tmp_path, "a") as (a, at_a), node(tmp_path, "s", at_a, view=ATTIC) as (small, _):
        await a.batch([Put("@.sources.home.attic.fan", source), Put("home.attic.fan", False, raw=True)])
        await until_value(small, "home.attic.fan", False)
        await small.command("home.attic.fan", True)
        await until_value(a, "home.attic.fan.set", True)
        assert await value_at(a, "home.attic.fan") is False


async def test_the_doctor_notices_a_view_without_a_full_peer(tmp_path: Path) -> None:
    async with node(tmp_path, "s", view=ATTIC) as (small, _):
        status = await small.status()
    assert [finding.way_out for finding in of_status(status)] == ["add a --peer that has no view"]
    assert "kv node retire s" in next(of_status(status | {"members": ["s"]})).way_out


def test_an_agent_in_the_view_brings_its_own_records_only() -> None:
    config = load(env={"KVNODE_VIEW": "home.attic, agent.gpio.attic"}, flags={"name": "s", "data": "s"}).config

    def holds(path: str) -> bool:
        return any(pattern.matches(tuple(path.split("."))) for pattern in expand_view("s", config.view))

    assert all(map(holds, ["home.attic.x", "@.status.agent.gpio.attic", "@.sources.home.attic.x", "@.errors.node.s.x"]))
    assert not any(map(holds, ["home", "@.status.agent.gpio.cellar", "@.sources.home.cellar.x", "@.errors.node.a.x"]))


def test_a_malformed_pattern_is_named() -> None:
    with pytest.raises(ConfigError, match=r"--view: view: expected patterns.*home\.\.attic"):
        load(env={}, flags={"name": "s", "data": "s", "view": ("home..attic",)})
