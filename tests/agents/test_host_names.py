"""Programs that start before DNS works say that a name does not resolve, and reach their hosts once it does."""

from __future__ import annotations

import select
import socket
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

from kvnode.client import sync
from kvnode.testing.processes import NodeProcess, environment
from tests.agents.hass.proof.network import only_loopback

pytestmark = [pytest.mark.proof, pytest.mark.integration, pytest.mark.timeout(900), pytest.mark.needs("dnsmasq")]

NAME = "device.test"
PORT = 7000
HOST = f"{NAME}:{PORT}"
URL = f"http://{HOST}"
UNRESOLVED = f"the name {NAME} does not resolve"
PATIENCE_S = 150
KV = (sys.executable, "-m", "kvnode")
VALUE = {"dest": "home.value"}
ENTRIES: dict[str, dict[str, Any]] = {
    "cal.house.family": {"url": f"{URL}/family.ics", "zone": "UTC", "steps": [{"set": "home.bell"}]},
    "dbus.house": {"bus": f"tcp:host={NAME},port={PORT}", **VALUE},
    "esphome.house.board": {"host": NAME, "port": PORT, "entity": "temperature", **VALUE},
    "gpio.house.door": {"chip": f"sim:{HOST}", "line": "contact", "mode": "read", **VALUE},
    "hass.house.adopted": {"url": URL},
    "http.house.plug": {"url": URL, **VALUE},
    "knx.house.outside": {"host": HOST, "transport": "tcp", "address": "4/0/1", "dpt": "9.001", **VALUE},
    "meter.house": {"port": HOST, **VALUE},
    "modbus.house.power": {"host": HOST, "register": 2, "register_type": "input", "type": "s32", **VALUE},
    "mqtt.house.plain": {"bridge": HOST, "topics": ["a/#"]},
    "mqtt.house.tls": {"bridge": HOST, "tls": True, "topics": ["a/#"]},
    "notify.house.mail": {"mail": "a@home.test", "smtp": HOST},
    "notify.house.phone": {"ntfy": f"{URL}/house"},
    "onewire.house.attic": {"server": HOST, "device": "28.67452301EF00", **VALUE},
    "series.house.graphite": {"store": "graphite", "host": HOST, "pattern": "home.#"},
    "wago.house.contact": {"host": HOST, "card": 1, "channel": 1, "mode": "read", **VALUE},
}
COMMANDS = [
    f"get home.value --node {HOST}",
    f"knx read 4/0/1 --host {HOST}",
    f"meter scan {HOST}",
    f"modbus scan {HOST}",
    f"onewire scan --server {HOST}",
    f"wago list {HOST}",
]


@dataclass
class Machine:
    """A machine with only loopback, whose resolv.conf is empty until it gets a lease."""

    resolv_conf: Path
    stack: ExitStack

    @property
    def wrapper(self) -> list[str]:
        script = 'mount --bind "$0" /etc/resolv.conf && exec "$@"'
        return ["unshare", "--mount", "sh", "-c", script, str(self.resolv_conf)]

    def start(self, *command: str) -> None:
        program = self.stack.enter_context(subprocess.Popen([*self.wrapper, *command], env=environment()))
        self.stack.callback(program.kill)

    def connects_after_lease(self) -> bool:
        device = self.stack.enter_context(socket.create_server(("127.0.0.1", PORT)))
        alone = ("--no-daemon", "--conf-file=/dev/null", "--no-resolv", "--no-hosts", "--bind-interfaces")
        self.start("dnsmasq", *alone, "--listen-address=127.0.0.53", "--local=/test/", f"--address=/{NAME}/127.0.0.1")
        self.resolv_conf.write_text("nameserver 127.0.0.53\n")
        return bool(select.select([device], [], [], PATIENCE_S)[0])


@pytest.fixture(params=["absent", "silent"])
def machine(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Machine]:
    """Without a name server in resolv.conf, the system asks loopback."""
    (tmp_path / "resolv.conf").touch()
    with only_loopback(), ExitStack() as stack:
        if request.param == "silent":
            stack.enter_context(socket.socket(type=socket.SOCK_DGRAM)).bind(("127.0.0.1", 53))
        yield Machine(tmp_path / "resolv.conf", stack)


def attempts() -> Iterator[None]:
    deadline = time.monotonic() + PATIENCE_S
    while time.monotonic() < deadline:
        yield
        time.sleep(0.5)


def open_errors(kv: Any, kind: str) -> list[str]:
    rows = kv.tree(f"@.errors.{kind}")
    return [row.value["message"] for row in rows if not row.value.get("resolved")]


@pytest.mark.parametrize("entry", ENTRIES)
def test_an_agent_names_the_cause_and_recovers(machine: Machine, entry: str, tmp_path: Path):
    kind = entry.partition(".")[0]
    secrets = tmp_path / "secrets.yaml"
    secrets.touch(0o600)
    secrets.write_text(f'"{URL}": {{token: proof}}')
    allowed = ("--allow", HOST) if kind in ("cal", "http", "notify", "series") else ()
    with NodeProcess("attic", tmp_path) as node, sync.connect(node.address) as kv:
        kv.set(f"agent.{entry}", ENTRIES[entry])
        machine.start(*KV, "agent", "run", kind, "house", "--node", node.address, "--data", str(tmp_path), *allowed)
        for _ in attempts():
            kv.send("home.notify", "Smoke")
            if errors := open_errors(kv, kind):
                break
        assert errors
        assert [message for message in errors if UNRESOLVED not in message] == []
        assert machine.connects_after_lease()


def test_a_node_names_the_cause_and_reaches_its_peer(machine: Machine, tmp_path: Path):
    with NodeProcess("attic", tmp_path, peers=[HOST], wrapper=machine.wrapper) as node:
        assert any(UNRESOLVED in node.kv("doctor", check=False).stdout for _ in attempts())
        assert machine.connects_after_lease()


@pytest.mark.parametrize("command", COMMANDS)
def test_a_command_names_the_cause(machine: Machine, command: str):
    words = [*machine.wrapper, *KV, *command.split()]
    done = subprocess.run(words, env=environment(), capture_output=True, text=True, check=False)
    assert UNRESOLVED in done.stderr
    assert (done.returncode, len(done.stderr.splitlines())) == (3, 1)
