"""A house from ``kv init`` to its restore on an empty host, with real processes."""

from __future__ import annotations

import json
import os
import shutil
import signal
import subprocess
import sys
import tempfile
import urllib.request
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from unittest.mock import Mock

import pytest

from kvagents.framework.running import survey
from kvhouse.host.lineup import Request
from kvhouse.runtime.steward import Steward
from kvnode.cli.processes.ports import free_port
from kvnode.client import KvError, sync
from kvnode.security.identity import enclosures_of
from kvnode.service.house_sockets import house_socket_dirs
from kvnode.service.local_node import local_sockets
from tests.support.nodes import wait_for

pytestmark = [pytest.mark.integration, pytest.mark.timeout(400)]
KV = (sys.executable, "-m", "kvnode")
FIXTURE = Path(__file__).parents[1] / "fixtures/house-1"


class Machine:
    def __init__(self, root: Path, host: str) -> None:
        root.mkdir()
        self.root = root
        places = dict.fromkeys(("XDG_STATE_HOME", "XDG_CONFIG_HOME", "XDG_RUNTIME_DIR"), str(root))
        self.env = os.environ | places | {"KV_NODE": f"unix:{root}/kvnode/{host}.sock"}

    def kv(self, *words: object, code: int | None = 0) -> str:
        command = [*KV, *map(str, words)]
        done = subprocess.run(command, env=self.env, capture_output=True, text=True, stdin=subprocess.DEVNULL)
        assert code in (None, done.returncode), done.stdout + done.stderr
        return done.stdout.strip()

    def until(self, path: str, value: str) -> None:
        """Poll in this process: a ``kv`` for each try would take the processor from the house."""

        def has_it() -> bool:
            try:
                return client.get(path).value == json.loads(value)
            except KvError:
                return False

        with sync.connect(self.env["KV_NODE"], patient=True) as client:
            wait_for(has_it, f"{path} = {value}")

    @contextmanager
    def up(self, *words: object) -> Iterator[str]:
        env = self.env | ({"KV_SANDBOX": str(self.root)} if "--simulate" in words else {})
        with subprocess.Popen([*KV, "up", *map(str, words)], env=env, stdout=subprocess.PIPE, text=True) as process:
            self.pid = process.pid
            try:
                line = process.stdout.readline()
                assert " up: node " in line
                yield line
            finally:
                process.terminate()
        assert process.returncode == 0

    def child(self, name: str) -> int | None:
        pids = Path(f"/proc/{self.pid}/task/{self.pid}/children").read_text().split()
        return next((int(pid) for pid in pids if Path(f"/proc/{pid}/comm").read_text().strip() == name), None)


@pytest.fixture
def root() -> Iterator[Path]:
    with tempfile.TemporaryDirectory(prefix="kv") as folder:  # short enough for sockets
        yield Path(folder)


@pytest.mark.smoke
def test_a_new_house_runs_secured_and_is_restored_on_an_empty_host(root: Path) -> None:
    first, second, house = Machine(root / "a", "house"), Machine(root / "b", "house"), root / "house"
    first.kv("init", house)
    (house / "secrets.yaml").write_text("series: {db.lan: {password: words}}\n")
    with first.up(house, "--free-ports"):
        url, _, token = (first.root / "kvnode/admin/login-link").read_text().strip().partition("#login=owner:")
        login = json.dumps({"user": "owner", "password": token}).encode()
        request = urllib.request.Request(f"{url}api/v1/session", login, {"Content-Type": "application/json"})
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request) as reply:
            assert reply.status == 200
        shared, status = first.child("house"), "@.status.agent.rules.house"
        session = json.loads(first.kv("get", status))["session"]
        assert first.kv("agent", "restart", "rules", "house") == "rules/house restarts"
        wait_for(lambda: json.loads(first.kv("get", status))["session"] != session, "the restart")
        assert first.child("house") == shared
        first.kv("set", "home.hall.motion", "true")
        first.until("home.hall.lamp", "true")
        first.kv("user", "add", "guest")
        first.kv("grant", "guest", "read", "home.hall.lamp")
        first.kv("rename", "home.hall.lamp", "home.hall.ceiling", "--dir", house, "--yes")
        assert "# These have no device yet" in (house / "house.yaml").read_text()
        first.kv("may", "guest", "read", "home.hall.ceiling")
        first.kv("backup", root / "host.tar")
    second.kv("restore", root / "host.tar")
    second.kv("restore", root / "host.tar", code=2)
    assert "words" in (second.root / "kvagents/series-house/secrets.yaml").read_text()
    with second.up(house, "--free-ports"):
        assert second.kv("plan", house) == "no changes"
        second.until("home.hall.ceiling", "true")
        wait_for(lambda: "home.hall.ceiling" in second.kv("series", "list", code=None), "the series")


def test_a_start_plans_once_and_compares_the_files_when_its_agents_run(root: Path, monkeypatch, capsys) -> None:
    machine, house = Machine(root / "a", "house"), root / "house"
    machine.kv("init", house)
    planning = Mock(wraps=survey.planned)

    def start(programs):
        assert sorted(call.args[0].kind for call in planning.call_args_list) == ["rules", "series"]
        sys.stderr.write("the agents start\n")
        return {}

    with machine.up(house, "--free-ports"):
        (house / "more.yaml").write_text("values: {home.hall.fan: {kind: switch}}\n")
        monkeypatch.setattr(os, "environ", machine.env)
        monkeypatch.setattr(survey, "planned", planning)
        Steward(Request(house, free_ports=True)).settle(start)
    assert "kv up applies no edits" in capsys.readouterr().err.partition("the agents start")[2]


def test_a_house_shares_one_process_but_not_with_hardware_or_the_page(root: Path) -> None:
    machine, house = Machine(root / "a", "house"), root / "house"
    machine.kv("init", house)
    (house / "pump.yaml").write_text(f"agents: {{gpio: {{chip: 'sim:127.0.0.1:{free_port()}'}}}}\n")
    with machine.up(house, "--free-ports"):
        assert machine.child("rules/house") is machine.child("broker") is machine.child("watcher") is None
        assert machine.child("web") is not None
        apart = machine.child("gpio/house")
        assert apart is not None
        os.kill(machine.child("house"), signal.SIGKILL)
        wait_for(lambda: machine.kv("set", "home.hall.motion", "true", code=None), "the restart")
        machine.until("home.hall.lamp", "true")
        assert machine.child("gpio/house") == apart


def test_a_lamp_takes_the_words_of_a_house_file_and_refuses_a_typo(root: Path) -> None:
    machine, house = Machine(root / "a", "attic"), root / "house"
    house.mkdir()
    shutil.copy(FIXTURE / "house.yaml", house)
    del machine.env["XDG_RUNTIME_DIR"]  # as in a container, where kv must find the simulation too
    with machine.up(house, "--simulate"):
        (socket,) = local_sockets(house_socket_dirs(machine.env))
        machine.env["KV_NODE"] = f"unix:{socket}"
        machine.until("home.hall.lamp", "false")
        machine.kv("set", "home.hall.lamp", "on")
        assert machine.kv("get", "home.hall.lamp.set") == "true"
        machine.until("home.hall.lamp", "true")
        machine.kv("set", "home.hall.lamp", "onn", code=None)
        assert "expected true or false, not 'onn'" in machine.kv("why", "home.hall.lamp")
        assert machine.kv("get", "home.hall.lamp") == "true"


def test_a_simulated_house_is_changed_exported_and_renamed(root: Path) -> None:
    machine, house = Machine(root / "a", "attic"), root / "house"
    house.mkdir()
    file = Path(shutil.copy(FIXTURE / "house.yaml", house))
    machine.env["TMPDIR"] = tempfile.mkdtemp(prefix="too-long-for-sockets-" * 4, dir=root)
    with machine.up(house, "--simulate"):
        machine.until("home.hall.motion", "false")
        # The replay below needs this first value, and series records nothing from before its own start.
        wait_for(lambda: "home.hall.motion" in machine.kv("series", "list", code=None), "the first record")
        machine.kv("set", "--raw", "home.hall.motion", "true")
        machine.until("home.hall.lamp", "true")
        machine.kv("export", root / "copy")
        assert machine.kv("plan", root / "copy") == "no changes"
        assert machine.kv("export", root / "copy") == "nothing to export"
        machine.kv("rename", "home.hall.lamp", "home.porch.lamp", "--dir", house, "--yes")
        assert "web.board.home reads home.porch.lamp" in machine.kv("uses", "home.porch")
        file.write_text(file.read_text().replace("while: motion", "while: not motion").replace("  home.pump", "#"))
        assert "hall would now set home.porch.lamp" in machine.kv("plan", house, "--since", "1h", code=1)
        machine.kv("set", "@.about.home.away", '{"name": "Gone"}')
        assert "! @.about.home.away" in machine.kv("plan", house, code=1)
        machine.kv("apply", house, "--yes", "--force")
        machine.kv("get", "home.pump", code=1)
    assert not (machine.root / "kvagents").exists()


DEAD_DEVICE = """
agents:
  knx: {{host: "127.0.0.1:{0}"}}
values:
  home.lamp: {{kind: light, set: true, knx: {{address: 1/0/1, state_address: 1/1/1}}}}
  home.motion: {{kind: motion}}
rules:
  hall: {{in: home, while: motion, do: {{lamp: true}}}}
"""
SLOW_AGENTS = """
from kvagents.framework.running import config_watch
from kvnode.__main__ import run

config_watch.QUIET_S = 2
run()
"""


@pytest.mark.parametrize("how", ["--simulate", pytest.param("--free-ports", marks=pytest.mark.proof)])
def test_points_are_declared_when_the_house_is_up(root: Path, how: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(globals(), "KV", (sys.executable, "-c", SLOW_AGENTS))
    machine = Machine(root / "a", "house")
    (root / "house.yaml").write_text(DEAD_DEVICE.format(free_port()))
    with machine.up(root, "--free-ports", how), sync.connect(machine.env["KV_NODE"]) as client:
        assert client.get("@.sources.home.lamp").value["accepts"] == "level"
        if how == "--simulate":
            assert client.get("home.motion").value is False


TWO_HOSTS = """
hosts:
  attic:
    node: {{listen: "127.0.0.1:{0}"}}
    broker: {{listen: "127.0.0.1:{1}"}}
    web: {{listen: "127.0.0.1:{2}"}}
    rules:
  cellar: {{node: {{peer: "127.0.0.1:{0}"}}, gpio: }}
agents:
  gpio: {{chip: "sim:127.0.0.1:{3}"}}
values:
  home.pump: {{kind: switch, set: true, gpio: {{line: relay, mode: write, fail_safe: false}}}}
  home.pulses: {{gpio: {{line: button, mode: count}}}}
  home.wet: {{kind: switch}}
rules:
  drain: {{in: home, while: wet, do: {{pump: true}}, else: {{pump: false}}}}
"""


@pytest.mark.proof
def test_a_second_host_joins_by_invitation_and_its_counter_survives_a_rename(root: Path) -> None:
    attic, cellar, ports = Machine(root / "a", "attic"), Machine(root / "b", "cellar"), [free_port() for _ in range(4)]
    (root / "house.yaml").write_text(TWO_HOSTS.format(*ports))
    cellar.kv("up", root, "--host", "cellar", "--free-ports", code=4)
    with subprocess.Popen([sys.executable, "-m", "kvagents.gpio.simulated", "--port", str(ports[3])]) as chip:
        try:
            with attic.up(root, "--host", "attic"):
                attic.kv("cluster", "invite", "cellar", "--file", root / "invitation")
                attic.kv("set", "home.pulses", "1000")
                with cellar.up(root, "--host", "cellar", "--invitation", root / "invitation", "--free-ports"):
                    attic.kv("set", "home.wet", "true")
                    cellar.until("home.pump", "true")
                    cellar.kv("rename", "home.pulses", "home.meter", "--dir", root, "--yes", code=4)
                    attic.kv("rename", "home.pulses", "home.meter", "--dir", root, "--yes")
                    cellar.until("home.meter", "1000")
                    attic.kv("get", "home.pulses", code=1)
        finally:
            chip.terminate()


IMPATIENT = """
from kvhouse.runtime import readiness
from kvnode.__main__ import run

readiness.PATIENCE_S = 0.5
run()
"""


@pytest.mark.parametrize(
    ("advertised", "remedy"),
    [
        (True, "check that a host is up at 127.0.0.1:"),
        pytest.param(False, "its invitation names no address", marks=pytest.mark.proof),
    ],
)
def test_a_new_host_says_why_it_lacks_the_house(
    root: Path, advertised: bool, remedy: str, monkeypatch: pytest.MonkeyPatch, capfd: pytest.CaptureFixture[str]
) -> None:
    attic, cellar = Machine(root / "a", "attic"), Machine(root / "b", "cellar")
    (root / "house.yaml").write_text("hosts: {attic: {}, cellar: {}}\n")
    with attic.up(root, "--host", "attic", "--free-ports"):
        attic.kv("cluster", "invite", "cellar", "--file", root / "invitation")
    if not advertised:
        whole = (root / "invitation").read_bytes()
        (root / "invitation").write_bytes(whole.removesuffix(enclosures_of(whole).lines()))
    monkeypatch.setitem(globals(), "KV", (sys.executable, "-c", IMPATIENT))
    with cellar.up(root, "--host", "cellar", "--invitation", root / "invitation", "--free-ports"):
        assert f"cellar has not received the house yet; {remedy}" in capfd.readouterr().err


def test_a_host_that_is_renamed_in_the_file_keeps_its_house(root: Path) -> None:
    machine, house = Machine(root / "a", "house"), root / "house"
    house.mkdir()
    file = house / "house.yaml"
    file.write_text("values: {home.note: {}}\n")
    with machine.up(house, "--free-ports"):
        machine.kv("set", "home.note", "kept")
        file.write_text("hosts: {attic: {}}\nvalues: {home.note: {}}\n")
        machine.kv("apply", house, "--yes", code=2)
    with machine.up(house, "--free-ports"):
        assert machine.kv("get", "home.note") == "kept"
        assert "list house under hosts" in machine.kv("errors", "list", code=None)
