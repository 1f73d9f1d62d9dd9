"""A secret reaches its agent as it was typed, and each kind names a mistake in it."""

from __future__ import annotations

from pathlib import Path as FilePath
from types import SimpleNamespace
from typing import Any

import pytest

from kvagents.dbus.access import Address
from kvagents.dbus.venus_mqtt import MqttVenus
from kvagents.framework import Failed, Machine
from kvagents.hass.adopted import api
from kvagents.modbus.clients import tls_context
from kvagents.notify import mail
from kvhouse.host.founding import give_secrets
from kvnode.core.path import Path
from kvnode.data.system.private_files import write_private


@pytest.fixture
def anyio_backend() -> str:
    return "asyncio"


def alone(folder: FilePath, line: str) -> Machine:
    write_private(folder / "secrets.yaml", f"gw:\n  {line}\n".encode())
    return Machine(folder)


def in_a_house(folder: FilePath, line: str) -> Machine:
    write_private(folder / "secrets.yaml", f"knx:\n  gw:\n    {line}\n".encode())
    agents = [Path.parse("agent.knx.house")]
    house: Any = SimpleNamespace(agents=agents, hosts={"attic": SimpleNamespace(agents=agents)})
    layout: Any = SimpleNamespace(name="attic", folder_of=lambda *_: folder / "agent")
    give_secrets(folder, house, layout)
    return Machine(folder / "agent")


@pytest.mark.parametrize("machine", [alone, in_a_house])
@pytest.mark.parametrize("typed", ["1234", "0815", "0x1F", "1e5", "1e999", "1.10", "+49", "1_000", "2020-02-30", "="])
def test_a_password_keeps_its_spelling(tmp_path: FilePath, machine, typed: str):
    assert machine(tmp_path, f"password: {typed}").secret("gw") == {"password": typed}


@pytest.mark.parametrize("machine", [alone, in_a_house])
def test_settings_keep_their_types(tmp_path: FilePath, machine):
    secret = machine(tmp_path, "{user_id: 2, check_hostname: false, password: null}").secret("gw")
    assert secret == {"user_id": 2, "check_hostname": False}


@pytest.mark.parametrize("line", ["password: [sesame]", "keyring_password: {sesame}", "ca: true"])
def test_a_secret_that_is_not_text_needs_quotes(tmp_path: FilePath, line: str):
    with pytest.raises(Failed, match="put it in quotes") as caught:
        alone(tmp_path, line).secret("gw")
    assert "sesame" not in caught.value.message


def test_a_house_gives_its_agent_the_keyring_and_marks_a_new_one(tmp_path: FilePath):
    copies = set()
    for content in ("old", "old", "new"):
        (tmp_path / "house.knxkeys").write_text(content)
        machine = in_a_house(tmp_path, "keyring: house.knxkeys")
        keyring = machine.secret_file(machine.secret("gw")["keyring"])
        assert (keyring.parent, keyring.read_text()) == (machine.data, content)
        copies.add((machine.data / "secrets.yaml").read_text())
    assert len(copies) == 2


async def open_dbus(ca: str) -> None:
    await MqttVenus.open(Address("mqtts", "127.0.0.1", 0), {"ca": ca}).__aenter__()


async def open_hass(ca: str) -> None:
    await api.connected(api.Login("https://127.0.0.1:0", "token", ca)).__aenter__()


async def open_modbus(ca: str) -> None:
    tls_context({"ca": ca})


async def open_mail(ca: str) -> None:
    channel: Any = SimpleNamespace(server=SimpleNamespace(host="127.0.0.1", port=0), security="tls")
    mail._submit(channel, None, [], {"ca": ca})


@pytest.mark.anyio
@pytest.mark.parametrize("connect", [open_dbus, open_hass, open_modbus, open_mail])
@pytest.mark.parametrize("name", ["missing.pem", "damaged.pem"])
async def test_a_certificate_that_cannot_be_loaded_is_not_called_unreachable(tmp_path: FilePath, connect, name: str):
    (tmp_path / "damaged.pem").write_text("not a certificate")
    with pytest.raises(Failed, match="secrets file") as caught:
        await connect(str(tmp_path / name))
    assert caught.value.code != "unreachable"


@pytest.mark.parametrize(("mode", "after"), [(0o664, 0o600), (0o640, 0o640)])
def test_a_house_closes_a_secrets_file_that_everyone_can_read(tmp_path: FilePath, mode: int, after: int):
    in_a_house(tmp_path, "password: x")
    (tmp_path / "secrets.yaml").chmod(mode)
    agents = [Path.parse("agent.knx.house")]
    house: Any = SimpleNamespace(agents=agents, hosts={"attic": SimpleNamespace(agents=agents)})
    layout: Any = SimpleNamespace(name="attic", folder_of=lambda *_: tmp_path / "agent")
    give_secrets(tmp_path, house, layout)
    assert (tmp_path / "secrets.yaml").stat().st_mode & 0o777 == after
