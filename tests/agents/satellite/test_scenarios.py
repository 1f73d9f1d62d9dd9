"""The life of a satellite, on CPython and on a real MicroPython with a 64 KiB heap."""

from __future__ import annotations

import json
import socket
import subprocess
import sys
from itertools import count

import pytest

from kvagents.satellite.simulated import OPEN, SHORTED, SLOW
from kvnode.testing.processes import free_port
from tests.agents.satellite.boards import ON_MICROPYTHON, Site, eventually
from tests.support.live_agent import secured_node
from tests.support.releases import environment_of, unpacked

pytestmark = pytest.mark.integration
on_both = pytest.mark.parametrize("python", [ON_MICROPYTHON, pytest.param(None, id="cpython", marks=pytest.mark.proof)])
on_micropython = pytest.mark.parametrize("python", [ON_MICROPYTHON])

ATTIC = {
    "temp": {"driver": "ds18b20", "pin": 4, "interval": 0.01},
    "pump": {"driver": "relay", "pin": 5, "fail_safe": False, "fail_safe_after": 1},
    "heater": {"driver": "relay", "pin": 6},
    "frost": {"rule": "below", "input": "temp", "limit": 4, "output": "heater"},
    "bell": {"driver": "edges", "pin": 7, "debounce": 0},
}
TANK = {"tank": {"driver": "custom", "module": "tank", "pin": 9, "interval": 0.01}}
_numbers = count()


@pytest.fixture
def site(node, tmp_path, kv_here, python):
    if not node.is_running:
        node.start()
    with Site(tmp_path, node.address, f"site{next(_numbers)}", kv_here, python) as made:
        yield made


@on_both
def test_install_mirror_command_cut_and_host_restart(site: Site):
    site.install("--encrypt")
    site.kv("set", f"{site.name}.bell", "40")
    site.configure(ATTIC)
    assert "agent is not running" in site.command("restart", code=3).err
    agent, board = site.start_agent(), site.board
    site.value("temp", 21.5)
    site.status(state="run")
    assert "21.5" in site.command("show").out
    assert "/attic" not in site.kv("agent", "status").out
    assert site.kv("plugins", "--cluster").out.count(f"/{site.name} ") == 1
    assert "2801000000000029" in site.command("scan").out
    assert "pin 5 is used" in site.command("scan", "--onewire", "5", code=2).err
    site.kv("set", f"{site.name}.set.pump", "7")
    site.error("pump command", "expected true or false")
    site.kv("set", f"{site.name}.set.pump", "true")
    site.value("pump", True)

    board.cut, board[4], board[7] = True, 6, 1
    eventually(lambda: (board[5], board[6]) == (0, 1))
    board.cut = False
    site.value("temp", 3)
    site.value("bell", 41)
    eventually(lambda: board[5])

    board[7] = 0
    agent.terminate()
    assert agent.wait(30) == 0
    eventually(lambda: not board[5])
    site.status(state="offline")
    board[4], board[7] = 0, 1
    site.start_agent()
    site.value("bell", 42)
    site.error("temp", "no sensor answers")


@on_both
def test_bad_configuration_update_rollback_and_crash(site: Site):
    site.install()
    site.configure({"door": {"driver": "input", "pin": 8}})
    site.start_agent()
    site.value("door", False)
    good = site.status(state="run")

    site.configure({"tank": {"driver": "relay", "pin": 200}})
    site.error("@update", "previous configuration: ValueError: invalid pin (pin 200)")
    site.board[8] = 1
    site.value("door", True)
    site.status(state="run", config=good["config"])
    site.kv("delete", f"{site.entry}.tank")
    eventually(lambda: site.command("show", "--format", "json").json.items() >= {"state": "run", "errors": []}.items())

    assert "already runs" in site.command("push").out
    pushed = site.command("push", site.driver("return 7 // (1 - self.port.read(pin))", "utf-16"), "--format=json").json
    assert pushed["sent"] == 2  # the driver and the manifest
    site.configure(TANK)
    site.value("tank", 7)
    site.status(state="run")
    assert "previous firmware: NameError" in site.command("push", site.driver("return typo"), code=2).err
    site.status(state="run", app=pushed["app"])

    site.board[9] = 1
    site.error("tank", "tank on pin 9: crashed: ZeroDivisionError")
    site.board[8] = 0
    site.value("door", False)
    site.command("push", site.driver("return 8", "utf-8-sig"))
    site.value("tank", 8)


@on_micropython
@pytest.mark.parametrize("link", ["serial", pytest.param("tcp", marks=pytest.mark.proof)])
def test_100_channels_and_an_update_fit_in_64_kib(site: Site, link):
    address = f"127.0.0.1:{free_port()}"
    site.install(*(["--agent", address] if link == "tcp" else []))
    entries = {f"p{pin}": {"driver": "relay" if pin < 50 else "input", "pin": pin} for pin in range(10, 109)}
    entries |= {"temp": ATTIC["temp"], "frost": {**ATTIC["frost"], "output": "p10"}}
    site.configure(entries, **({"port": "tcp"} if link == "tcp" else {}))
    site.start_agent("--listen", address)
    site.value("p108", False)
    site.status(state="run")
    site.command("push", site.driver("return 1"))
    for pin in range(50, 109):
        site.board[pin] = 1
    site.kv("set", f"{site.name}.set.p49", "true")
    for name in ("p49", "p50", "p108"):
        site.value(name, True)
    assert site.status(state="run", reason="update")["heap"] > 4096


@pytest.mark.proof
@on_both
def test_a_standby_takes_over_a_board_on_tcp(site: Site):
    ports = free_port(), free_port()
    site.install(*(f"--agent=127.0.0.1:{port}" for port in ports))
    site.configure({"door": {"driver": "input", "pin": 8}}, port="tcp")
    first = site.start_agent(f"--listen=127.0.0.1:{ports[0]}")
    site.value("door", False)
    since = site.status(state="run")["since"]
    site.start_agent(f"--listen=127.0.0.1:{ports[1]}")
    with socket.create_connection(("127.0.0.1", ports[0]), 30) as keyless:
        keyless.sendall(f"{site.name}.attic\n".encode())
        assert keyless.recv(1)
        site.board[8] = 1
        site.value("door", True)
    site.status(state="run", since=since)
    first.terminate()
    first.wait(30)
    site.board[8] = 0
    site.value("door", False)


@on_micropython
def test_install_protects_other_programs_and_secrets(site: Site, monkeypatch):
    secrets = site.folder / "secrets.yaml"
    secrets.write_text("# mine\nother: {key: x}\n", "utf-8-sig", newline="\r\n")
    secrets.chmod(0o644)
    assert "chmod 600" in site.install(code=2).err
    secrets.chmod(0o600)
    assert "IPv4" in site.install("--agent", "attic.lan", code=2).err
    assert "needs --agent" in site.install("--wifi", "net", code=2).err
    monkeypatch.setenv("KV_WIFI_PASSWORD", "secret")
    assert "no Wi-Fi" in site.install("--wifi", "net", "--agent", f"127.0.0.1:{free_port()}", code=2).err
    (site.board.folder / "main.py").write_text("mine")
    assert "--force" in site.install(code=2).err
    output = site.install("--force", "--encrypt").out
    key = json.loads((site.board.folder / "identity.json").read_text())["key"]
    assert key not in output
    assert all(part in secrets.read_text() for part in (key, "# mine", "other:"))
    assert secrets.stat().st_mode & 0o777 == 0o600
    site.board.unplug()
    assert "no such port" in site.install(code=3).err


@pytest.mark.proof
@on_micropython
def test_a_hang_or_a_power_cut_rolls_an_update_back(site: Site):
    site.install()
    site.configure({})
    site.start_agent()
    site.status(state="run")
    assert "cannot compile" in site.command("push", site.driver("return ("), code=2).err
    site.command("push", site.driver("return 1"))
    site.configure(TANK, trial=3)
    site.value("tank", 1)
    app = site.status(state="run")["app"]
    assert "watchdog" in site.command("push", site.driver("while True: pass"), code=2).err
    site.command("push", site.driver("return 2"), "--no-wait")
    site.value("tank", 2)
    site.board.unplug()
    site.error("", "port")
    site.board.plug()
    site.status(state="run", app=app, reason="power")
    site.value("tank", 1)
    site.board.cut = True
    site.status(state="offline")
    site.board.cut = False
    site.status(state="run")


@pytest.mark.proof
@on_micropython
def test_a_wrong_key_or_a_wrong_board_is_named(site: Site):
    site.install("--encrypt")
    secrets = site.folder / "secrets.yaml"
    secrets.write_text(f"{site.name}.attic: {{key: {'ab' * 32}}}")
    site.configure({})
    site.start_agent()
    site.error("", "key differs")
    site.board.unplug()
    secrets.unlink()
    site.board.flash("other.shed")
    site.board.plug()
    site.error("", "is other.shed")


@pytest.mark.proof
@on_micropython
def test_console_and_restart_in_a_secured_cluster(tmp_path_factory, kv_here, python, monkeypatch):
    folder = tmp_path_factory.mktemp("s")
    monkeypatch.setenv("XDG_CONFIG_HOME", str(folder))
    with (
        secured_node(folder, "satellite/house", ("write", "house.#")) as (node, address),
        Site(folder, node.address, "house", kv_here, python) as site,
    ):
        site.install()
        site.configure({})
        site.start_agent(address=address)
        site.status(state="run")
        site.command("restart")
        site.status(state="run", reason="restart")
        site.command("push", site.driver(r"print('plain'); self.port.log('\x1b[2J')"))
        site.configure({"tank": {**TANK["tank"], "interval": 0.2}})
        console = site.start("--node", node.address, "satellite", "console", "attic", stdout=subprocess.PIPE)
        assert {console.stdout.readline() for _ in range(4)} == {b"plain\n", b"\\x1b[2J\n"}


@on_micropython
def test_a_planned_restart_is_no_error_and_faulty_lines_cause_no_restart(site: Site):
    board = site.board
    site.install()
    board[10] = 1
    air = {"driver": "sht3x", "pin": 10, "scl": 11, "interval": 0.1}
    site.configure({"temp": ATTIC["temp"], "air": air})
    eventually(lambda: board.starts == 2)
    site.start_agent()
    site.value("air", 25)
    site.status(state="run", reason="update")
    site.kv("get", f"@.errors.satellite.{site.name}.attic", code=1)

    board[10] = OPEN
    site.error("air", "no sensor answers")
    board[11] = SHORTED
    site.error("air", "pin 11 stays low")
    scan = site.command("scan", code=2)
    assert "2801000000000029" in scan.out
    assert "pin 11 stays low" in scan.err
    for fault, text in ((SHORTED, "pin 4 stays low"), (OPEN, "no sensor answers"), (SLOW, "no valid answer")):
        board[4] = fault
        site.error("temp", text)
    board[4] = 38
    site.value("temp", 19)
    assert board.starts == 3


@pytest.mark.proof
@on_micropython
def test_a_board_that_stays_away_after_a_planned_restart_is_offline(site: Site):
    site.install()
    site.configure({"heater": {**ATTIC["heater"], "min_on": 600}})
    site.start_agent()
    site.status(state="run", reason="update")
    site.kv("set", f"{site.name}.set.heater", "true")
    site.value("heater", True)
    site.command("restart")
    site.board.unplug()
    site.error("", "no such port")
    site.status(state="offline")


@pytest.mark.proof
@pytest.mark.needs("git:history")
@pytest.mark.parametrize("python", [None])
def test_a_board_of_0_7_0_works_and_after_a_push_outlives_a_driver_that_hangs(site: Site):
    board = site.board
    board.unplug()
    flash = f"SimulatedBoard(Path('flash'), Path('tty')).flash('{site.name}.attic')"
    program = f"from kvagents.satellite.simulated import Path, SimulatedBoard; {flash}"
    chip = (board.folder / "machine.py").read_bytes()
    release = environment_of(unpacked("0.7.0", site.folder))
    subprocess.run([sys.executable, "-c", program], cwd=site.folder, env=release, check=True)
    (board.folder / "machine.py").write_bytes(chip)
    board[4] = 6
    board[12] = 40
    board.plug()
    site.configure(ATTIC)
    site.start_agent()
    site.value("heater", True)
    site.status(state="run")
    assert "2801000000000029" in site.command("scan").out

    site.command("push", site.driver("while self.port.read(pin): pass\n        return 1"))
    site.configure({**TANK, "air": {"driver": "dht22", "pin": 12}})
    site.value("air", 20)
    site.status(state="run")
    starts = board.starts
    board[9] = 1
    site.error("tank", "tank on pin 9: crashed: it hung")
    eventually(lambda: board[6])
    assert board.starts == starts + 1
    board[9] = 0
    site.command("restart")
    eventually(lambda: site.command("show", "--format", "json").json.items() >= {"state": "run", "errors": []}.items())
