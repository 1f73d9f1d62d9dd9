"""A GX device that admits only tokens. mosquitto stands in: it also answers "not authorized" to every refused login."""

import json
import subprocess

import pytest

from kvagents.dbus.access import Address
from kvagents.dbus.refusals import explain_refused_login
from kvagents.dbus.venus_mqtt import MqttVenus
from kvagents.framework.errors import Failed
from kvnode.data.errors import MAX_MESSAGE_CHARS
from kvnode.testing.processes import free_port

pytestmark = [
    pytest.mark.anyio,
    pytest.mark.integration,
    pytest.mark.needs("dbus-daemon", "mosquitto", "mosquitto_passwd", "openssl"),
]
TOKEN = {"user": "token/kvnode/house", "password": "s3cret"}


@pytest.fixture
def paired_only(gx, tmp_path):
    for command in (
        "openssl req -x509 -newkey ed25519 -nodes -subj /CN=venus.local -keyout key -out cert",
        f"mosquitto_passwd -b -c users {TOKEN['user']} {TOKEN['password']}",
    ):
        subprocess.run(command.split(), cwd=tmp_path, check=True, capture_output=True)
    port = free_port()
    files = f"certfile {tmp_path}/cert\nkeyfile {tmp_path}/key\npassword_file {tmp_path}/users\n"
    gx.start_broker(tmp_path, free_port(), f"listener {port} 127.0.0.1\n{files}")
    return Address("mqtts", "127.0.0.1", port)


@pytest.fixture
def trust(tmp_path):
    return {"ca": str(tmp_path / "cert"), "check_hostname": False}


async def failure_of(address, secret) -> Failed:
    with pytest.raises(Failed) as raised:
        await MqttVenus.open(address, secret).__aenter__()
    return raised.value


async def test_a_token_reads_and_writes(paired_only, trust):
    async with MqttVenus.open(paired_only, trust | TOKEN) as venus:
        await venus.set("vebus/276/Mode", 4)
        assert venus.items["vebus/276/Mode"] == 4


@pytest.mark.parametrize(
    ("login", "causes"),
    [
        ({}, ["there is no password", "Paired devices only", "set it to On"]),
        ({"password": "s3cret"}, ["Check the password", "Paired devices only", "set it to On"]),
        (TOKEN | {"user": "token/kvnode/former"}, ["refuses the token", "unpaired"]),
    ],
)
async def test_a_refused_login_names_its_causes_and_how_to_get_a_token(paired_only, trust, login, causes):
    failure = await failure_of(paired_only, trust | login)
    assert failure.code == "secrets"
    for words in (*causes, "https://127.0.0.1/auth/generate-token/"):
        assert words in failure.message
    assert "s3cret" not in failure.message


@pytest.mark.parametrize("user", [None, "kvnode", TOKEN["user"]])
def test_the_advice_fits_into_an_error_record(user):
    address = Address.parse("mqtts:host=cerbo-in-the-cellar.fritz.box")
    assert len(explain_refused_login(address, user)) <= MAX_MESSAGE_CHARS


def test_tokens_are_not_blamed_on_the_port_that_their_mode_closes():
    assert "token" not in explain_refused_login(Address.parse("mqtt:host=cerbo.lan"), "kvnode")


@pytest.mark.parametrize(("transport", "advice"), [("mqtt", "use mqtts:host=127.0.0.1"), ("mqtts", "is Off")])
async def test_a_closed_port_names_the_settings_that_close_it(transport, advice):
    failure = await failure_of(Address(transport, "127.0.0.1", free_port()), {})
    assert failure.code == "unreachable"
    assert advice in failure.message


async def test_an_untrusted_certificate_names_the_remedy(paired_only):
    failure = await failure_of(paired_only, TOKEN)
    assert "name a copy of it as ca" in failure.message


@pytest.mark.parametrize("section", [None, "dbus", "dbus.house"])
def test_scan_takes_a_token_from_an_agents_or_a_houses_file(kv_here, paired_only, trust, tmp_path, section):
    entries = {str(paired_only): trust | TOKEN}
    file = tmp_path / "secrets.yaml"
    file.touch(0o600)
    file.write_text(json.dumps({section: entries} if section else entries))
    bus = f"mqtts:host=127.0.0.1,port={paired_only.port}"
    assert "MultiPlus-II" in kv_here("dbus", "scan", "--bus", bus, "--secrets", str(file)).out


def test_scan_without_secrets_names_its_option(kv_here, paired_only):
    assert "--secrets" in kv_here("dbus", "scan", "--bus", f"mqtts:host=127.0.0.1,port={paired_only.port}").err
