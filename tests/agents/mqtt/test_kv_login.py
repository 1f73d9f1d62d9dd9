"""Clients that come from mosquitto keep their own topics, and only a granted login gains those below ``kv/``."""

from __future__ import annotations

from contextlib import suppress
from pathlib import Path

import anyio
import pytest
from msgspec.structs import replace

from kvagents.mqtt.codec import Disconnect, Publish, Reason, Subscription, Will
from kvagents.mqtt.commands.kv_login import provide_login, with_grant
from kvagents.mqtt.commands.replace import options_of
from kvagents.mqtt.commands.serve import launch
from kvagents.mqtt.io.client import ClientError, connected
from kvagents.mqtt.io.migration import greeting
from kvagents.mqtt.mosquitto_conf import read_conf
from kvagents.mqtt.passwords import Hash, password_file
from kvnode.cli.commands.doctor_grants import grant_findings
from kvnode.client import Address, connect
from kvnode.model.login_policy import LoginPolicy
from kvnode.service import mosquitto
from kvnode.testing.processes import NodeProcess, free_port
from tests.agents.mqtt.test_who_gets_in import listens
from tests.support.nodes import wait_for

pytestmark = [pytest.mark.anyio, pytest.mark.integration]

USERS = "password_file {folder}/passwd"
CASES = {
    "anonymous": ("allow_anonymous true", (None, None), "homeassistant"),
    "any name": ("allow_anonymous true", ("plug", "whatever"), "homeassistant"),
    "beside logins": (f"{USERS}\nallow_anonymous true", (None, None), "hass"),
    "wide ACL": (f"{USERS}\nacl_file {{folder}}/acl", ("plug", "secret"), "hass"),
    "ACL and new login": (f"{USERS}\nacl_file {{folder}}/acl", ("plug", "secret"), "homeassistant"),
}


@pytest.fixture
def anyio_backend() -> str:
    return "asyncio"


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    with NodeProcess("attic", tmp_path_factory.mktemp("n")) as process:
        yield process


@pytest.mark.parametrize(("lines", "device", "granted"), CASES.values(), ids=CASES)
async def test_only_the_granted_login_reads_and_writes_values(node, tmp_path: Path, lines, device, granted):
    (tmp_path / "passwd").write_text(password_file(dict.fromkeys(("plug", "hass"), Hash.of(b"secret", bytes(12), 101))))
    (tmp_path / "acl").write_text("user plug\ntopic readwrite #\ntopic $kv/#\nuser hass\ntopic plug/#\n")
    address = Address("tcp", "127.0.0.1", free_port())
    conf = f"listener {address.port} 127.0.0.1\n{lines.format(folder=tmp_path)}\n"
    options = with_grant(options_of(read_conf(conf.encode())), granted, tmp_path)
    password = provide_login(options) or "secret"
    assert provide_login(options) is None
    broker = launch([node.address], **{key.replace("-", "_"): value for key, value in options.items()})

    async with connect(node.address) as kv, anyio.create_task_group() as tasks:
        await kv.set("home.relay", False)
        tasks.start_soon(broker.main)
        await anyio.to_thread.run_sync(wait_for, lambda: listens(address.port), "the broker")
        async with (
            connected(address, greeting(granted, password)) as hass,
            connected(address, greeting(*device)) as plug,
        ):
            await hass.subscribe([Subscription("kv/home/relay")])
            assert (await hass.messages.receive()).payload == b"false"
            await plug.subscribe([Subscription(topic) for topic in ("#", "+/home/relay", "$share/all/kv/#", "$kv/#")])
            with pytest.raises(ClientError):
                await plug.publish(Publish("kv/home/relay", b"true", qos=1))
            assert (await kv.get("home.relay")).value is False

            await hass.publish(Publish("kv/home/relay", b"true", qos=1))
            assert (await hass.messages.receive()).payload == b"true"
            await hass.publish(Publish("plug/power", b"ON", qos=1))
            assert (await plug.messages.receive()).topic == "plug/power", "a value would have come first"
        with pytest.raises(ClientError):
            async with connected(address, greeting(granted, "guessed")):
                pass
        tasks.cancel_scope.cancel()


async def leave_will(address: Address, user: str, will: Will) -> None:
    """Connect, and wait until the broker has ended the connection with its will."""
    with suppress(ClientError):
        async with connected(address, replace(greeting(user, "secret"), will=will)) as client:
            await client._send(Disconnect(Reason.DISCONNECT_WITH_WILL))
            await client.ping()


@pytest.mark.parametrize("retain", [False, True])
async def test_only_the_will_of_a_granted_login_writes_a_value(node, tmp_path: Path, retain):
    users = tmp_path / "passwd"
    users.write_text(password_file(dict.fromkeys(("plug", "hass"), Hash.of(b"secret", bytes(12), 101))))
    address = Address("tcp", "127.0.0.1", free_port())
    broker = launch([node.address], listen=[str(address)], users=str(users), kv_login="hass")

    async with connect(node.address) as kv, anyio.create_task_group() as tasks:
        for user in ("plug", "hass"):
            await kv.set(f"wills.{user}", False)
        tasks.start_soon(broker.main)
        await anyio.to_thread.run_sync(wait_for, lambda: listens(address.port), "the broker")
        async with connected(address, greeting("hass", "secret")) as watcher:
            await watcher.subscribe([Subscription("kv/wills/#")])
            assert [(await watcher.messages.receive()).payload for _ in range(2)] == [b"false", b"false"]
            for user in ("plug", "hass"):
                await leave_will(address, user, Will(f"kv/wills/{user}", b"true", retain=retain))
            assert (await watcher.messages.receive()).topic == "kv/wills/hass", "the plug's would have come first"
        assert [(await kv.get(f"wills.{user}")).value for user in ("plug", "hass")] == [False, True]
        tasks.cancel_scope.cancel()


async def test_the_doctor_names_the_step_after_a_move_by_1_0_0(node, monkeypatch):
    monkeypatch.setattr(mosquitto, "is_replaced", lambda: True)
    async with connect(node.address) as kv:
        await kv.set("@.mqtt.logins.attic", {"names": ["hass", "plug"], "cluster_users": False})
        assert ["--login NAME" in way async for *_, way in grant_findings(kv)] == [True]
        await kv.set("@.mqtt.logins.attic", LoginPolicy(names=("hass", "plug"), kv_logins=("hass",)).value())
        assert [finding async for finding in grant_findings(kv)] == []
