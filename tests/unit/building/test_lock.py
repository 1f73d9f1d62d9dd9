"""A secured node locks itself once no host or agent would be shut out."""

from __future__ import annotations

import json
import shutil
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Any

import anyio
import pytest

from kvnode.client import Client, Unavailable, connect
from kvnode.security.identity import Identity
from kvnode.security.keys import PrivateKey
from kvnode.security.statements import NODE, USER
from tests.harness.inprocess import WAIT_S
from tests.integration.test_secured_cluster import ADMIN_KEY, cluster
from tests.unit.building.test_service import config, running

pytestmark = pytest.mark.anyio

FIXTURE = Path(__file__).parents[2] / "fixtures/lock-1"
AGENT = "rules/house"


class Host:
    """A node's folder, and while it runs its port and its owner's connection."""

    kv: Client
    port: str

    def __init__(self, name: str, folder: Path) -> None:
        self.name = name
        self.data = folder / name
        self.socket = folder / f"{name}.sock"

    @asynccontextmanager
    async def running(self, *peers: Host, **more: Any) -> AsyncIterator[None]:
        settings = {"name": self.name, "store": "sqlite", "data": str(self.data), "socket": str(self.socket)}
        async with (
            running(config(**settings, peers=tuple(peer.port for peer in peers), **more)) as address,
            connect(f"unix:{self.socket}") as self.kv,
        ):
            self.port = str(address)
            yield

    async def is_open(self) -> bool:
        try:
            async with connect(self.port, identity=None):
                return True
        except Unavailable as error:
            refusal = error
        assert refusal.fields["codes"] == ["login_required"]
        return False

    async def awaits(self, *names: str) -> None:
        with anyio.fail_after(WAIT_S):
            while sum((await self.kv.status()).get("awaited", {}).values(), []) != list(names):  # noqa: ASYNC110, RUF017
                await anyio.sleep(0.02)
        assert await self.is_open() == bool(names)

    async def has(self, path: str) -> None:
        with anyio.fail_after(WAIT_S):
            async with self.kv.watch(path) as items:
                async for item in items:
                    if getattr(item, "value", None) is not None:
                        return


@pytest.fixture
def a(tmp_path_factory: pytest.TempPathFactory) -> Host:
    return Host("a", tmp_path_factory.mktemp("l"))


@pytest.fixture
def b(a: Host) -> Host:
    return Host("b", a.data.parent)


async def report_status(address: str, identity: Identity | None = None) -> None:
    async with connect(address, author=AGENT, identity=identity) as agent:
        await agent.set("@.status.agent.rules.house", {"state": "stopped"})


async def test_a_lone_node_locks_at_once_and_stays_locked(a: Host) -> None:
    trust, keys = cluster("a", plain=True)
    async with a.running(), connect(a.port, author="a stranger") as stranger:
        await report_status(f"unix:{a.socket}")
        await a.kv.trust.secure(keys["a"], trust)
        assert not await a.is_open()
        with pytest.raises(Unavailable):
            await stranger.set("home.alarm", False, timeout=0.05)
        await a.has("@.status.keyless.a")
        await a.kv.set("@.status.keyless.a", {"hosts": ["b"]})
    async with a.running():
        assert not await a.is_open()


async def test_a_stopped_agent_is_awaited_across_a_restart_until_it_logs_in(a: Host) -> None:
    trust, keys = cluster("a", plain=True)
    async with a.running():
        await report_status(a.port)
        await a.kv.trust.secure(keys["a"], trust)
        await a.awaits(f"{AGENT} on a")
    async with a.running():
        await a.awaits(f"{AGENT} on a")
        assert f"{AGENT} on a" in (await a.kv.status())["reports"][-1]["text"]
        key = PrivateKey.generate()
        await a.kv.trust.put([trust.sign(ADMIN_KEY, USER, "mine", {"key": key.public, "operator": True}, 5)])
        async with connect(a.port, author=AGENT):
            await report_status(a.port, Identity.create(a.data.parent / "agent", key, trust))
            assert await a.is_open(), "an instance still runs without a key"
        await a.awaits()
        assert not (await a.kv.status())["reports"]


@pytest.mark.parametrize("has_key", [False, True])
async def test_a_half_open_node_of_the_last_release_awaits_its_agents_without_a_key(a: Host, has_key: bool) -> None:
    trust, keys = cluster("a", plain=True)
    if has_key:
        user = {"key": PrivateKey.generate().public, "host": "a", "groups": ["rules-house"]}
        trust.sign(ADMIN_KEY, USER, "rules-house-a", user, 5)
    async with a.running():
        await report_status(a.port)
    Identity.create(a.data, keys["a"], trust)
    async with a.running():
        await a.awaits(*([] if has_key else [f"{AGENT} on a"]))


@pytest.mark.parametrize("server", ["mqtt", "web"])
async def test_a_server_is_awaited(a: Host, server: str) -> None:
    trust, keys = cluster("a", plain=True)
    async with a.running(), connect(a.port, author=server) as kv:
        await kv.set(f"@.status.agent.{server}.a", {"state": "running"})
        await a.kv.trust.secure(keys["a"], trust)
        await a.awaits(f"{server} on a")


@pytest.mark.slow
async def test_hosts_await_an_invited_host_that_is_off_and_then_its_agent(a: Host, b: Host) -> None:
    trust, keys = cluster("a", plain=True)
    async with a.running():
        async with b.running(a):
            await report_status(b.port)
            await a.has("@.status.agent.rules.house")
        await a.kv.trust.secure(keys["a"], trust)
        await a.awaits("b", f"{AGENT} on b")
        key = PrivateKey.generate()
        await a.kv.trust.put([trust.sign(ADMIN_KEY, NODE, "b", {"key": key.public}, 5)])
        await a.has("@.status.keyless.a")
    async with a.running():
        await a.awaits("b", f"{AGENT} on b")
        Identity.create(b.data, key, trust)
        async with b.running(a):
            for host in (a, b):
                await host.awaits(f"{AGENT} on b")
            await report_status(f"unix:{b.socket}")
            for host in (a, b):
                await host.awaits()


@pytest.mark.slow
@pytest.mark.parametrize("view", [(), ("home",)], ids=["member", "partial replica"])
async def test_a_running_host_is_awaited_until_it_joins(a: Host, b: Host, view: tuple[str, ...]) -> None:
    trust, keys = cluster("a", "b", plain=True)
    async with a.running(), b.running(a, view=view):
        await a.kv.set("home.lamp", True)
        await b.has("home.lamp")
        await a.kv.trust.secure(keys["a"], trust)
        await a.awaits("b")
        await b.kv.trust.secure(keys["b"], trust)
        for host in (a, b):
            await host.awaits()
        await b.kv.set("home.fan", True)
        await a.has("home.fan")


async def test_a_retired_host_is_no_longer_awaited(a: Host, b: Host) -> None:
    trust, keys = cluster("a", plain=True)
    async with a.running():
        async with b.running(a):
            await a.has("@.nodes.b")
        await a.kv.trust.secure(keys["a"], trust)
        await a.awaits("b")
        await a.kv.retire("b")
        await a.awaits()


@pytest.mark.parametrize("has_locked", [False, True])
async def test_the_stored_verdict_and_lock_are_read(a: Host, has_locked: bool) -> None:
    trust, keys = cluster("a", plain=True)
    async with a.running():
        await report_status(f"unix:{a.socket}")
        await a.kv.set("@.status.keyless.a", json.loads((FIXTURE / "entry.json").read_text()))
    Identity.create(a.data, keys["a"], trust)
    if has_locked:
        shutil.copy(FIXTURE / "locked", a.data)
    async with a.running():
        await a.awaits(*([] if has_locked else ["shed", f"{AGENT} on a"]))
