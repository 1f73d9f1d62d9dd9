"""A command that writes an agent's configuration ends with that agent working, or names the step that is missing."""

from __future__ import annotations

import json
import re
import shlex
import subprocess
import sys
from contextlib import ExitStack
from pathlib import Path
from typing import NamedTuple

import pytest
from anyio.from_thread import start_blocking_portal

from kvnode.testing.processes import environment, free_port
from tests.agents.hass.fake_api import TOKEN, FakeApi
from tests.docs.console import free_udp_port
from tests.integration.test_admitting import METER, attic, kv, kv_here, start, writer_of
from tests.support.moat import MoatFile, MoatPath
from tests.support.nodes import wait_for

__all__ = ["attic", "kv", "kv_here", "start"]
pytestmark = pytest.mark.integration

LIMIT = '{"host": "127.0.0.1:PORT", "register": 0, "register_type": "holding", "dest": "home.x"}'
SENSOR = {"name": "x", "unique_id": "x", "state_topic": "shed/x", "device": {"name": "shed", "identifiers": ["s"]}}
FILES = {
    "ets.csv": '"Group name";"Address";"DatapointType"\n"x";"4/0/1";"DPST-9-1"\n',
    "device.yaml": "title: Meter\nmanual: none\nrevision: none\npoints: {x: {register: 0, register_type: holding}}\n",
    "entries.yaml": f"agent.modbus.house.x: {LIMIT}\n",
    "rules.yaml": "x: {while: mqtt.door, do: {home.x: true}}\n",
    "mosquitto.conf": "connection far\naddress 127.0.0.1:PORT\ntopic far/# in\n",
}


class Case(NamedTuple):
    """After the commands `before`, whose advice is ignored, `command` lets the agent write `path`."""

    kind: str
    command: str
    before: tuple[str, ...] = ()
    path: str = "home.x"


CASES = {
    "modbus bind": Case("modbus", "modbus bind house meter 127.0.0.1:PORT --device device.yaml --dest home"),
    "set": Case("modbus", f"set agent.modbus.house.x '{LIMIT}'"),
    "load": Case("modbus", "load entries.yaml"),
    "edit": Case("modbus", "edit agent.modbus.house.x dest=home.y", ("load entries.yaml",), "home.y"),
    "move": Case("modbus", "move draft agent.modbus.house.x", (f"set draft '{LIMIT}'",)),
    "import moat": Case("onewire", "import moat moat.save"),
    "onewire bind": Case("onewire", "onewire bind house 28.67452301EF00 home.x --server 127.0.0.1:PORT"),
    "dbus bind": Case(
        "dbus", "dbus bind house solarcharger/288/Dc/0/Voltage home.x --bus tcp:host=127.0.0.1,port=PORT"
    ),
    "knx import": Case(
        "knx", "knx import ets.csv house", ("""set agent.knx.house '{"host": "127.0.0.1:PORT", "dest": "home"}'""",)
    ),
    "rules import": Case("rules", "rules import rules.yaml", ("set mqtt.door true",)),
    "mqtt adopt": Case(
        "mqtt",
        "mqtt adopt house 'shed/#' home",
        (f"set --string mqtt.homeassistant.sensor.x.config '{json.dumps(SENSOR)}'", "set --string mqtt.shed.x 5"),
        "home.shed",
    ),
    "hass on": Case(
        "hass", "hass on 'home.#'", ("set home.x 5", """set @.about.home.x '{"kind": "power"}'"""), "mqtt.homeassistant"
    ),
    "hass expose": Case("hass", "hass expose home.x --kind power", ("set home.x 5",), "mqtt.homeassistant"),
}
IN_THE_GATE = ("modbus bind", "set")


@pytest.fixture
def stack():
    with ExitStack() as stack:
        yield stack


@pytest.fixture
def running(kv, attic, start, tmp_path, monkeypatch):
    """Start an agent that has no entries yet."""
    monkeypatch.chdir(tmp_path)
    kv("cluster lock")

    def run(kind):
        start(f"{kind} house --node {attic.listen}", KV_NODE=attic.address)("is admitted")
        writer_of(attic, f"@.status.agent.{kind}.house")

    return run


def spawn(stack, *command):
    process = stack.enter_context(subprocess.Popen(command, env=environment(), stdout=subprocess.PIPE))
    stack.callback(process.kill)
    return process


def write_files(port):
    for name, text in FILES.items():
        Path(name).write_text(text.replace("PORT", str(port)))
    moat = MoatFile()
    moat.entry(".distkv", "onewire", "server", "here", value={"server": {"host": "127.0.0.1", "port": port}})
    moat.entry(".distkv", "onewire", 0x28, 0x67452301EF00, "temperature", value={"dest": MoatPath(("home", "x"))})
    Path("moat.save").write_bytes(moat.data)


def follow(kv, output):
    (step,) = re.findall(r"lacks the rights for this; run: (.*)", output)
    for command in step.split(" && "):
        kv("", *shlex.split(command)[1:])


@pytest.mark.needs("dbus-daemon")
@pytest.mark.parametrize(
    "name", [name if name in IN_THE_GATE else pytest.param(name, marks=pytest.mark.proof) for name in CASES]
)
def test_a_value_arrives(name, kv, attic, running, stack):
    case = CASES[name]
    port = free_udp_port() if case.kind == "knx" else free_port()
    if case.kind in ("dbus", "knx", "modbus", "onewire"):
        device = spawn(stack, sys.executable, "-m", "kvnode", "agent", "simulate", case.kind, f"--port={port}")
        assert device.stdout.readline()
        stack.callback(device.wait)
        stack.callback(device.terminate)
    running(case.kind)
    write_files(port)
    for line in (*case.before, case.command):
        output = kv("", *shlex.split(line.replace("PORT", str(port))))
    assert "not running" not in output
    if not name.startswith(case.kind):  # the store's own commands change no rights
        kv(f"may {case.kind}-house-attic write {case.path}", expect=1)
        follow(kv, output)
    assert writer_of(attic, case.path) == f"{case.kind}-house-attic"


@pytest.mark.proof
def test_a_value_arrives_after_hass_adopt(kv, attic, running, stack, tmp_path):
    api = FakeApi()
    api.add("sensor.x", "5", unit_of_measurement="W", device_class="power")
    stack.enter_context(stack.enter_context(start_blocking_portal()).wrap_async_context_manager(api.serving()))
    running("hass")
    secrets = tmp_path / "xdg_state_home/kvagents/hass-house/secrets.yaml"
    secrets.write_text(json.dumps({api.url: {"token": TOKEN}}))
    secrets.chmod(0o600)
    kv("hass adopt sensor.x --url", api.url)
    assert writer_of(attic, "home") == "hass-house-attic"


@pytest.mark.proof
@pytest.mark.needs("mosquitto", "mosquitto_pub")
def test_a_value_arrives_after_mqtt_import(kv, attic, running, stack):
    port = free_port()
    spawn(stack, "mosquitto", "-p", str(port))
    publish = ["mosquitto_pub", "-h", "127.0.0.1", "-p", str(port), "-t", "far/x", "-m", "5", "--retain"]
    wait_for(lambda: subprocess.run(publish, check=False).returncode == 0, "mosquitto")
    running("mqtt")
    write_files(port)
    kv("mqtt import mosquitto.conf")
    assert writer_of(attic, "mqtt.far.x") == "mqtt-house-attic"


def test_an_agent_that_is_not_running_is_named(kv, attic):
    assert kv("set agent.modbus.house.power", METER).endswith("on its host, run: kv agent run modbus house")


def test_a_host_without_the_admin_key_names_the_admins_step(kv, attic, tmp_path, monkeypatch):
    kv("agent install onewire house --user --no-start")
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path / "none"))
    assert "admin key, run: kv agent admit onewire house" in kv("onewire bind house 28.67452301EF00 home.x")


@pytest.mark.parametrize("adviser", ["set", "agent admit"])
def test_the_advised_grant_reaches_a_provisioned_agent(adviser, kv, attic, start, tmp_path):
    kv(f"cluster provision {attic.address} --user meters modbus/house", tmp_path / "keys")
    line = f"modbus house --host 127.0.0.1:1 --node {attic.listen} --data {tmp_path / 'keys'}"
    start(line, XDG_CONFIG_HOME=str(tmp_path / "none"), KV_NODE=attic.listen)
    assert writer_of(attic, "agent.modbus.house") == "meters"
    output = kv("set agent.modbus.house.power", METER)
    if adviser == "agent admit":
        output = kv("agent admit modbus house")
    (grant,) = re.findall("kv (grant .*)", output)
    kv("", *shlex.split(grant))
    kv("may meters write home.meter.power")
    assert "kv grant" not in kv("agent admit modbus house")
