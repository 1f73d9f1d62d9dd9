"""KNX Secure: xknx's own encryption in virtual time, mistakes in the secrets, and both imports."""

from __future__ import annotations

import json
import os
import re
import subprocess
import sys
import xml.sax
from base64 import b64encode
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from datetime import UTC, datetime, timedelta
from hashlib import sha256
from pathlib import Path as FilePath
from typing import Any
from unittest.mock import AsyncMock, Mock

import anyio
import pytest
from xknx.cemi import CEMILData
from xknx.dpt.payload import DPTBinary
from xknx.exceptions import CommunicationError, DataSecureError, IPSecureError, RequestResponseError
from xknx.io import GatewayDescriptor
from xknx.knxip import ErrorCode, KNXIPFrame, TimerNotify
from xknx.secure.data_secure import DataSecure
from xknx.secure.keyring import Keyring, KeyringSAXContentHandler, sync_load_keyring
from xknx.telegram import GroupAddress, IndividualAddress, Telegram

from kvagents.framework import Connection, Failed, Machine
from kvagents.knx import agent, gateways
from kvagents.knx.bus import KnxConnection, connected
from kvagents.knx.config import Bus
from kvagents.knx.secure_sender import advance_sequence, routing_sender
from kvagents.knx.simulated import Gateway, Installation
from kvnode.core.path import Path
from kvnode.data.system.private_files import write_private
from tests.agents.knx.counterparts import Simulated
from tests.agents.knx.test_points import ERROR, Wire, command, point, running, write
from tests.agents.knx.test_project import HOUSE, project
from tests.agents.knx.test_silence import quality
from tests.harness.inprocess import eventually
from tests.support.virtual_node import anyio_backend

__all__ = ["anyio_backend"]
ADDRESS = GroupAddress("1/0/1")
ON = write("1.001", True)


@pytest.fixture(scope="module")
def keyring_file(tmp_path_factory: pytest.TempPathFactory) -> FilePath:
    """It has the password 0815, a key for 1/0/1, and knows the simulated gateway's first tunnel."""
    return write_keyring(tmp_path_factory.mktemp("keys"))


def interface(address: str, type: str, senders: str = "1.1.101") -> str:
    group = f'<Group Address="{ADDRESS.raw}" Senders="{senders}"/>'
    return f'<Interface IndividualAddress="{address}" Type="{type}">{group}</Interface>'


def write_keyring(folder: FilePath, *interfaces: str) -> FilePath:
    text = f"""<Keyring Project="Test" Created="2026-01-01T00:00:00" Signature="SIGNATURE">{"".join(interfaces)}
      <GroupAddresses><Group Address="{ADDRESS.raw}" Key="{b64encode(bytes(16)).decode()}"/></GroupAddresses>
      <Devices><Device IndividualAddress="1.1.101" SequenceNumber="5"/></Devices>
    </Keyring>"""
    content = KeyringSAXContentHandler("0815")
    xml.sax.parseString(text, content)  # the text is ours
    file = folder / "house.knxkeys"
    file.write_text(text.replace("SIGNATURE", b64encode(sha256(content.output).digest()[:16]).decode()))
    return file


@pytest.fixture(scope="module")
def keyring(keyring_file: FilePath) -> Keyring:
    return sync_load_keyring(keyring_file, "0815")


class SecuredWire(Wire):
    """A bus with a secured device. The agent has the keyring if `has_keyring`."""

    def __init__(self, keyring: Keyring, monkeypatch: pytest.MonkeyPatch, *, has_keyring: bool) -> None:
        super().__init__()
        self.current_address = IndividualAddress("1.1.9")
        self._key = keyring.get_data_secure_group_keys()[ADDRESS]
        self._keyring = keyring if has_keyring else None
        self.data_secure = DataSecure.init_from_keyring(keyring) if has_keyring else None
        monkeypatch.setattr("kvagents.knx.bus.connected", self._connected)

    @asynccontextmanager
    async def _connected(self, bus: Bus, secrets: Any) -> AsyncIterator[KnxConnection]:
        self.connection = KnxConnection(bus, self, self._keyring)
        async with anyio.create_task_group() as tasks:
            tasks.start_soon(self.connection.run)
            yield self.connection
            tasks.cancel_scope.cancel()

    async def report(self, number: int, sender: str = "1.1.101", key: bytes | None = None) -> None:
        keys = {ADDRESS: self._key if key is None else key}
        device = DataSecure(group_key_table=keys, individual_address_table={}, last_sequence_number_sending=number)
        telegram = Telegram(ADDRESS, payload=ON, source_address=IndividualAddress(sender))
        frame = device.outgoing_cemi(CEMILData.init_from_telegram(telegram))
        receiver = self.data_secure or DataSecure(group_key_table={}, individual_address_table={})
        try:
            self.connection.take(receiver.received_cemi(frame).telegram())
        except DataSecureError:
            self.connection.on_dropped(frame.telegram())
        await anyio.sleep(20)


@pytest.mark.anyio
@pytest.mark.parametrize(
    ("fault", "reason"),
    [
        ({"sender": "1.1.7"}, "does not know that sender"),
        ({"key": bytes(16)}, "another key"),
        ({"key": b""}, "not encrypted"),
        ({"number": 6}, "old sequence number"),
    ],
)
async def test_a_value_is_lost_while_its_telegrams_cannot_be_read(keyring, monkeypatch, fault: Any, reason: str):
    wire = SecuredWire(keyring, monkeypatch, has_keyring=True)
    async with running(kv := point("1.001", dest="v", src="set", secure=True)):
        await wire.report(10)
        await wire.report(10)  # the bus repeats a telegram that was not acknowledged
        assert (kv.at("v"), kv.errors()) == (True, [])
        await wire.report(**{"number": 11} | fault)
        assert reason in kv.at(f"{ERROR}.keys")["message"]
        assert await quality(kv) == "lost"
        await wire.report(12)
        assert (await quality(kv), kv.errors()) == ("fresh", [])
        await command(kv, False)
        assert write("1.001", False) in wire.sent


@pytest.mark.anyio
@pytest.mark.parametrize("is_marked", [True, False])
async def test_without_its_key_a_secured_address_gets_no_command(keyring, monkeypatch, is_marked: bool):
    wire = SecuredWire(keyring, monkeypatch, has_keyring=False)
    async with running(kv := point("1.001", dest="v", src="set", secure=is_marked)):
        if not is_marked:
            await wire.report(10)
        await command(kv, True)
        await wire.say("1/0/1", ON)
        await anyio.sleep(60)
        assert ON not in wire.sent
        assert kv.at("v") is None
        assert len(kv.errors()) == 2
        assert "add keyring and keyring_password" in kv.at(f"{ERROR}.keys")["message"]
        kv.put("agent.knx.t.x", {"address": "1/0/2", "dpt": "1.001", "dest": "v", "src": "set"})
        await anyio.sleep(5)
        await command(kv, False)
        await wire.report(11)
        assert kv.errors() == []


@pytest.mark.anyio
async def test_events_that_cannot_be_read_are_an_error(keyring, monkeypatch):
    wire = SecuredWire(keyring, monkeypatch, has_keyring=False)
    kv = point("1.001", address="2/0/1", dest="v")
    kv.put("agent.knx.t", {"routing": True, "events": {"1/0/*": True}})
    async with running(kv):
        await wire.report(10)
        assert len(kv.errors()) == 1


@pytest.mark.anyio
async def test_routers_that_demand_keys_are_one_error(keyring, monkeypatch):
    wire = SecuredWire(keyring, monkeypatch, has_keyring=False)
    async with running(kv := point("1.001", dest="v")):
        transport = Mock()
        wire.connection.unreadable.watch_routing(transport)
        frame = KNXIPFrame.init_from_body(TimerNotify()).to_knx()
        transport.multicast_listener.get_protocol().data_received_callback(frame, ("127.0.0.1", 3671))
        await anyio.sleep(120)
        assert ["secure: true" in message for message in kv.errors()] == [True]
        await wire.say("1/0/1", ON)
        await anyio.sleep(20)
        assert (kv.at("v"), kv.errors()) == (True, [])


@pytest.mark.anyio
@pytest.mark.parametrize(("sender", "is_linked"), [("0.0.9", True), ("1.1.8", True), ("15.15.250", False)])
async def test_a_sender_that_is_not_linked_is_an_error(tmp_path, monkeypatch, sender: str, is_linked: bool):
    file = write_keyring(tmp_path, interface("0.0.9", "Backbone", senders="1.1.101 1.1.8"))
    wire = SecuredWire(sync_load_keyring(file, "0815"), monkeypatch, has_keyring=True)
    wire.current_address = IndividualAddress(sender)
    async with running(kv := point("1.001", dest="v", src="set")):
        await wire.report(10)
        assert ["such as 0.0.9" in message for message in kv.errors()] == ([] if is_linked else [True])
        await command(kv, False)
        assert (write("1.001", False) in wire.sent, kv.at("v")) == (is_linked, not is_linked)


def test_routing_does_not_pick_one_of_several_tunnels(tmp_path):
    file = write_keyring(tmp_path, interface("1.1.8", "Tunneling"), interface("1.1.9", "Tunneling"))
    assert routing_sender(sync_load_keyring(file, "0815")) is None


def test_sequence_numbers_overtake_those_of_a_lead_that_was_not_heard(keyring):
    first, second = DataSecure.init_from_keyring(keyring), DataSecure.init_from_keyring(keyring)
    numbers = []
    for lead, minutes in ((first, 0), (second, 1), (first, 2), (first, -60)):
        advance_sequence(lead, IndividualAddress("0.0.9"), datetime.now(UTC) + timedelta(minutes=minutes))
        numbers.append(lead.get_sequence_number())
    assert numbers == sorted(set(numbers))


@pytest.mark.slow
@pytest.mark.needs("unshare", "ip")
def test_a_secured_device_obeys_each_lead_by_routing(tmp_path):
    file = write_keyring(tmp_path, interface("1.1.8", "Tunneling", senders="0.0.9"), interface("0.0.9", "Backbone"))
    program = ["unshare", "--net", sys.executable, "-m", "tests.agents.knx.with_secured_device", str(file)]
    subprocess.run(program, check=True, env={**os.environ, "KNX_NAMESPACE": "1"})


def test_the_keyring_is_used_behind_an_ordinary_gateway(keyring_file: FilePath):
    machine = Machine(keyring_file.parent)
    write_private(machine.data / "secrets.yaml", b"127.0.0.1: {keyring: house.knxkeys, keyring_password: 0815}")

    async def exchange() -> None:
        async with anyio.create_task_group() as tasks:
            bus = Bus("127.0.0.1", await tasks.start(Gateway(Installation()).run, "127.0.0.1", 0))
            shared = Connection(Path(("bus",)), bus)
            async with (
                agent.Knx().open_with(shared, machine) as sender,
                agent.Knx().open_with(shared, machine) as receiver,
                connected(bus, {}) as stranger,
            ):
                heard: list[Any] = []
                receiver.on(ADDRESS.raw, heard.append)
                await sender.write(ADDRESS.raw, DPTBinary(1))
                await eventually(lambda: heard and stranger.unreadable.reason(ADDRESS.raw))
                assert heard[0].payload == DPTBinary(1)
            tasks.cancel_scope.cancel()

    anyio.run(exchange)


@pytest.mark.anyio
@pytest.mark.parametrize(
    ("secrets", "reason"),
    [
        ({}, "a secure tunnel needs"),
        ({"keyring": "house.knxkeys"}, "no keyring_password"),
        ({"keyring": "house.knxkeys", "keyring_password": "sesame"}, "keyring_password is wrong"),
        ({"keyring": "gone.knxkeys", "keyring_password": "sesame"}, "cannot be read"),
        ({"keyring": __file__, "keyring_password": "sesame"}, "not a keyring"),
        ({"pasword": "sesame"}, "unknown key pasword"),
        ({"user_password:sesame": None}, "a space after each colon"),
        ({"user_id": "sesame"}, "user_id from 1 to 127"),
        ({"user_id": 2, "user_password": "sesame€"}, "Latin-1"),
        ({"user_id": 2, "user_password": "sesame", "individual_address": "1/1/1"}, "such as 1.1.250"),
        ({"backbone_key": "sesame"}, "32 hexadecimal digits"),
    ],
)
async def test_a_mistake_in_the_secrets_is_named(keyring_file: FilePath, monkeypatch, secrets: Any, reason: str):
    monkeypatch.chdir(keyring_file.parent)
    with pytest.raises(Failed, match=reason) as caught:
        await connected(Bus("127.0.0.1", 0, secure=True), secrets).__aenter__()
    assert caught.value.code == "secrets"
    assert "sesame" not in caught.value.message


@pytest.mark.anyio
@pytest.mark.parametrize(
    ("secure", "demands_keys", "cause", "expected"),
    [
        (False, True, RequestResponseError("", error_code=ErrorCode.E_CONNECTION_TYPE), "secrets: .*secure: true"),
        (True, False, ConnectionRefusedError(), "secrets: .*remove secure"),
        (True, True, IPSecureError("Secure session authentication failed"), "secrets: .*user_password"),
        (True, True, IPSecureError("SessionResponse MAC verification failed."), "secrets: .*device_password"),
        (True, True, TimeoutError(), "unreachable"),
    ],
)
async def test_a_refused_tunnel_is_explained(monkeypatch, secure: bool, demands_keys: bool, cause, expected: str):
    gateway = GatewayDescriptor("127.0.0.1", 3671, supports_secure=demands_keys)
    gateway.tunnelling_requires_secure = demands_keys
    monkeypatch.setattr(gateways, "describe", AsyncMock(return_value=gateway))
    error = CommunicationError("no tunnel")
    error.__cause__ = cause
    failure = await gateways.explain(Bus("127.0.0.1", secure=secure), error, has_secrets=secure)
    assert re.match(expected, f"{failure.code}: {failure.message}")


@pytest.mark.parametrize("form", ["ENTRY", "knx: {ENTRY}"], ids=["agent", "house"])
def test_kv_knx_write_takes_the_secrets(keyring_file: FilePath, kv_here, monkeypatch, form: str):
    monkeypatch.setattr(gateways, "describe", AsyncMock(return_value=None))
    file = keyring_file.with_name("given.yaml")
    write_private(file, form.replace("ENTRY", "127.0.0.1: {keyring: house.knxkeys, keyring_password: 0815}").encode())
    with Simulated() as gateway:
        for address in ("1/0/1", "0/0/7"):
            assert kv_here("knx", "write", address, "true", "--host", gateway.address, "--secrets", str(file)).code == 0
        assert list(gateway.house.values) == [7], "only the address without a key is plain"


def test_the_scan_shows_that_a_gateway_demands_keys(kv, monkeypatch):
    gateway = GatewayDescriptor("127.0.0.1", 3671, supports_tunnelling=True, supports_routing=True)
    gateway.tunnelling_requires_secure = True
    monkeypatch.setattr(gateways, "scan", AsyncMock(return_value=[gateway]))
    assert "tunnelling only with keys" in kv("knx", "scan").out


@pytest.mark.slow
@pytest.mark.needs("unshare")
def test_the_scan_survives_a_host_without_a_route():
    scan = ["unshare", "--net", sys.executable, "-m", "kvnode", "knx", "scan", "--format", "json"]
    done = subprocess.run(scan, capture_output=True, text=True, check=True)
    assert (json.loads(done.stdout), done.stderr) == ([], "")


def test_the_ets_import_marks_secured_addresses_and_asks_for_the_keyring(tmp_path: FilePath, kv):
    secured = project(tmp_path / "secured.knxproj", HOUSE.replace('Name="Fan"', 'Name="Fan" Key="AAAA"'))
    export = tmp_path / "export.csv"
    export.write_text("Fan;1/0/4;;;;DPST-1-1;On\n")
    for file, is_secured in ((secured, True), (project(tmp_path / "plain.knxproj"), False), (export, True)):
        assert ("keyring" in kv("knx", "import", str(file), "house").err) == is_secured
        assert ("secure" in json.loads(kv("get", "agent.knx.house.lights.attic.fan").out)) == is_secured


@pytest.mark.parametrize("has_file", [True, False])
def test_home_assistants_keyring_is_carried_over(tmp_path: FilePath, kv_here, has_file: bool):
    storage = tmp_path / "old" / ".storage"
    (storage / "knx").mkdir(parents=True)
    (storage.parent / "configuration.yaml").write_text("knx: {switch: [{name: Lamp, address: 1/0/1}]}")
    settings = {"connection_type": "tunneling", "host": "gateway.lan", "port": 3671}
    settings |= {"knxkeys_filename": "knx/keyring.knxkeys", "knxkeys_password": "0815"}
    stored = {"data": {"entries": [{"domain": "knx", "data": settings}]}}
    (storage / "core.config_entries").write_text(json.dumps(stored))
    if has_file:
        (storage / "knx" / "keyring.knxkeys").write_text("keys")
    house = tmp_path / "house"
    report = kv_here("init", str(house), "--from", str(storage.parent), "--format", "json").out
    assert Machine(house).secret("knx") == {"gateway.lan": {"keyring": "house.knxkeys", "keyring_password": "0815"}}
    assert ("keyring.knxkeys is missing" in report) != has_file
    assert [file.stat().st_mode & 0o777 for file in house.glob("*.knxkeys")] == [0o600] * has_file
