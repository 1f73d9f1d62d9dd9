"""The real mosquitto and this broker admit the same clients at each listener, or the move is refused."""

from __future__ import annotations

import getpass
import itertools
import re
import socket
import ssl
import subprocess
from pathlib import Path

import anyio
import pytest

from kvagents.framework.toolbox.tls import client_context
from kvagents.mqtt.commands.replace import obstacle, options_of
from kvagents.mqtt.commands.serve import launch
from kvagents.mqtt.io.client import ClientError, connected
from kvagents.mqtt.io.migration import greeting
from kvagents.mqtt.mosquitto_conf import read_conf
from kvagents.mqtt.passwords import Hash, password_file
from kvnode.cli.processes.ports import free_port
from kvnode.client import Address
from tests.agents.mqtt.certificates import Authority
from tests.support.nodes import wait_for

pytestmark = [pytest.mark.anyio, pytest.mark.integration, pytest.mark.needs("mosquitto")]

APART = "per_listener_settings true; "
USERS = "password_file {users}"
TLS = "cafile {ca}; certfile {pem}; keyfile {pem}"
CERTIFIED = f"{TLS}; require_certificate true"
A, B = "listener {a} 127.0.0.1", "listener {b} 127.0.0.1"
CASES = [
    (f"listener {{a}}; {USERS}", None),
    (f"listener {{a}}; socket_domain ipv4; {USERS}", None),
    (f"{USERS}; listener {{a}} 0.0.0.0; listener {{a}} ::", None),
    (USERS, None),
    (f"{USERS}; allow_anonymous false", "ignore allow_anonymous false"),
    (f"{APART}{A}; {USERS}; {B}; {USERS}", None),
    (f"{A}; allow_anonymous true; {B}; allow_anonymous false; {USERS}", None),
    (f"{USERS}; {A}; {B}; {CERTIFIED}; use_identity_as_username true", None),
    (f"{APART}{A}; allow_anonymous true; {B}; allow_anonymous false; {USERS}", "anonymous clients would be locked out"),
    (f"{APART}{A}; {B}; {USERS}", "would share the password_file"),
    (f"allow_anonymous true; {A}; {TLS}; {B}; {CERTIFIED}", "would need a certificate"),
    (f"{USERS}; {A}; {CERTIFIED}", "a certificate alone"),
    (f"{USERS}; listener {{a}} ::", "only IPv6"),
    (A, "admits nobody"),
    (f"listener {{a}} # all addresses; {USERS}; allow_anonymous 1 # for now", None),
    (f"{A} # here; {TLS}; require_certificate true # plugs; use_identity_as_username true # too", None),
]
PASSWORDS = "/usr/lib/mosquitto_password_file.so; plugin_opt_password_file {users}"
OF_2_1 = [
    (f"{A}; listener_allow_anonymous true", f"{A}; allow_anonymous true"),
    (f"{USERS}; {A}; listener_allow_anonymous false; allow_anonymous true", f"{USERS}; {A}"),
    (f"global_plugin {PASSWORDS}; {A}; {B}", f"{USERS}; {A}; {B}"),
    (f"{A}; {B}; plugin {PASSWORDS}", f"{USERS}; {A}; {B}"),
    (f"plugin_load p {PASSWORDS}; {A}; plugin_use p; {B}; plugin_use p", f"{USERS}; {A}; {B}"),
    (
        f"plugin_load p {PASSWORDS}; {A}; listener_allow_anonymous true; {B}; plugin_use p",
        f"{APART}{A}; allow_anonymous true; {B}; {USERS}",
    ),
    (f"{USERS}; {A}; plugin /usr/lib/mosquitto_acl_file.so; plugin_opt_acl_file acl", f"{USERS}; {A}; acl_file acl"),
]
"""Settings of mosquitto 2.1, each with its equivalent in 2.0."""


@pytest.fixture
def anyio_backend() -> str:
    return "asyncio"


async def admitted(ports: dict[int, dict[str, ssl.SSLContext | None]]) -> set[tuple]:
    found = set()
    logins = [(None, None), ("lamp", "secret"), ("lamp", "wrong")]
    for port, ways in ports.items():
        for host, way, login in itertools.product(("127.0.0.1", "::1"), ways, logins):
            try:
                async with connected(Address("tcp", host, port), greeting(*login), ways[way]):
                    found.add((host, port, way, login))
            except ClientError:
                continue
    return found


def listens(port: int) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex(("127.0.0.1", port)) == 0


@pytest.mark.parametrize(("lines", "refusal"), CASES)
async def test_the_move_is_refused_just_if_other_clients_would_get_in(lines, refusal, tmp_path: Path, monkeypatch):
    authority, a, b = Authority(tmp_path), free_port(), free_port()
    (tmp_path / "users").write_text(password_file({"lamp": Hash.of(b"secret", bytes(12), 101)}))
    lines = lines.format(a=a, b=b, users=tmp_path / "users", ca=authority.file, pem=authority.issue("broker"))
    conf = f"{lines}; user {getpass.getuser()}; persistence true; persistence_location {tmp_path}/; "
    (tmp_path / "conf").write_text(conf.replace("; ", "\n"))
    secure = {way: client_context(str(authority.file)) for way in ("TLS", "certificate")}
    secure["certificate"].load_cert_chain(authority.issue("plug"))
    sections = re.findall(r"listener (\d+)(.*?)(?=listener |$)", lines)
    ports = {int(port): secure if "certfile" in rest else {"plain": None} for port, rest in sections or [(a, "")]}

    log = tmp_path / "log"
    command = ["mosquitto", "-c", tmp_path / "conf", *(() if sections else ("-p", str(a)))]
    with log.open("w") as out:
        async with await anyio.open_process(command, stderr=out, stdout=subprocess.DEVNULL) as mosquitto:
            try:
                wait_for(lambda: " running" in log.read_text(), "mosquitto")
                theirs = await admitted(ports)
            finally:
                mosquitto.terminate()

    monkeypatch.setattr("kvagents.mqtt.mosquitto_conf.PORT", a)
    imported = read_conf((tmp_path / "conf").read_bytes())
    options = {key.replace("-", "_"): value for key, value in options_of(imported).items()}
    async with anyio.create_task_group() as tasks:
        tasks.start_soon(launch([f"unix:{tmp_path}/none"], **options).main)
        await anyio.to_thread.run_sync(wait_for, lambda: all(map(listens, ports)), "the broker")
        ours = await admitted(ports)
        tasks.cancel_scope.cancel()

    reason = obstacle(imported, secured=False)
    if refusal is None:
        assert (reason, ours) == (None, theirs)
        assert ours
    else:
        assert refusal in reason
        assert ours != theirs


def imported_from(lines: str):
    return read_conf(lines.format(a=1883, b=1884, users="users").replace("; ", "\n").encode())


@pytest.mark.parametrize(("new", "old"), OF_2_1)
def test_the_settings_of_2_1_mean_the_same_as_the_older_ones(new: str, old: str):
    assert imported_from(new) == imported_from(old)


@pytest.mark.parametrize(
    ("lines", "reason"),
    [
        (f"{USERS}; {A}; protocol http_api", "protocol http_api"),
        (f"password_file other; {A}; plugin {PASSWORDS}", "more than one password_file"),
        (f"{USERS}; {A}; global_plugin /usr/lib/mosquitto_dynamic_security.so", "plug-ins are not supported"),
    ],
)
def test_what_this_broker_cannot_do_stops_the_move(lines: str, reason: str):
    assert reason in obstacle(imported_from(lines), secured=False)


@pytest.mark.parametrize("line", ["require_certificate True", "allow_anonymous no", "protocol ws", "socket_domain 4"])
def test_a_value_that_mosquitto_refuses_is_refused(line: str, tmp_path: Path):
    (tmp_path / "conf").write_text(f"listener {free_port()} 127.0.0.1\n{line}\n")
    assert b"Invalid" in subprocess.run(["mosquitto", "-c", tmp_path / "conf"], capture_output=True, timeout=60).stderr
    with pytest.raises(ValueError, match=f"line 2: {line.split()[0]}: expected"):
        read_conf((tmp_path / "conf").read_bytes())


def test_comments_end_the_lines_of_a_bridge_but_not_its_password():
    imported = imported_from("connection b # x; address there:1883 # x; topic # both 1 # x; remote_password a #b")
    assert imported.bridges == {"b": {"bridge": "there:1883", "topics": ["# both 1"]}}
    assert imported.secrets == {"there:1883": {"password": "a #b"}}
