"""Installing services gives files the same modes, whatever the umask is."""

from __future__ import annotations

import os
import tempfile
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from kvhouse.host.lineup import Lineup
from kvhouse.runtime import running, units
from kvhouse.runtime.steward import Steward
from kvnode.client import Unavailable
from kvnode.service import install
from kvnode.service.unit import HOUSE_MARK, AgentUnit, Unit
from tests.support.commands import Result, fake, kv, kv_here

__all__ = ["fake", "kv", "kv_here"]
Kv = Callable[..., Result]


@pytest.fixture(params=[0o077, 0o022], ids=oct)
def root(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> Iterator[Path]:
    with tempfile.TemporaryDirectory(prefix="kv") as folder:  # short enough for sockets
        for name in ("STATE", "AGENT_STATE"):
            monkeypatch.setattr(install, name, f"{folder}/{name}")
        for name in ("SYSTEM_UNITS", "SYSTEM_CONFIGS", "RUNNING"):
            monkeypatch.setattr(install, name, Path(folder, name))
        for name in ("XDG_CONFIG_HOME", "XDG_STATE_HOME", "XDG_RUNTIME_DIR"):
            monkeypatch.setenv(name, folder)
        before = os.umask(request.param)
        try:
            yield Path(folder)
        finally:
            os.umask(before)


def mode(path: Path) -> int:
    return path.stat().st_mode & 0o777


def test_a_house_as_user_services(kv_here: Kv, root: Path) -> None:
    kv_here("init", str(root / "house"))
    done = kv_here("up", str(root / "house"), "--install", "--user", "--no-start")
    assert done.code == 0, done.err
    files = {file.stem: file for file in (root / "systemd/user").iterdir()}
    agents = {f"kvagent-{name}" for name in ("mqtt", "web", "rules-house", "series-house")}
    assert files.keys() == {"kvnode-house", "kvhouse-house", *agents}
    assert {mode(file) for file in files.values()} == {0o600}
    rules, node = files["kvagent-rules-house"].read_text(), files["kvnode-house"].read_text()
    socket = root / "kvnode/house/sockets/rules-house.sock"
    assert f"--node=unix:{socket}" in rules
    assert f"*:600={socket.parent}/*.sock" in node
    assert mode(socket.parent) == mode(root / "kvagents") == 0o700
    for text in (rules, node):
        assert "WantedBy=default.target" in text
        assert "DynamicUser" not in text
        assert "BindReadOnlyPaths" not in text
    assert kv_here("up", str(root / "house"), "--install", "--user", "--no-start").out == ""


def test_an_upgrade_changes_every_unit_and_uninstalling_keeps_the_data(
    kv_here: Kv, root: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    words = ("up", str(root / "house"), "--install", "--user", "--no-start")
    kv_here("init", str(root / "house"))
    first = kv_here(*words).out
    with monkeypatch.context() as patch:
        patch.setattr("kvhouse.runtime.units.version_on_disk", lambda: "99.0")
        assert kv_here(*words).out == first
    removed = kv_here("up", "--uninstall", "--user").out.splitlines()
    assert [Path(line).stem for line in (removed[0], removed[-1])] == ["kvhouse-house", "kvnode-house"]
    assert not list((root / "systemd/user").iterdir())
    assert (root / "kvnode/house/key.pem").exists()
    assert "no house is installed" in kv_here("up", "--stop", "--user").err


def test_other_installers_leave_a_house_alone_and_say_what_to_write(kv_here: Kv, root: Path) -> None:
    kv_here("init", str(root / "house"))
    kv_here("up", str(root / "house"), "--install", "--user", "--no-start")
    before = {file: file.read_text() for file in (root / "systemd/user").iterdir()}
    for command, advice in {
        "mqtt install --listen [::]:1883 --no-start": 'broker: {"listen": ["[::]:1883"]} under this host',
        "web install --host home.example --no-start": 'web: {"host": ["home.example"]} under this host',
        "agent install knx house --host knx.lan --no-start": 'knx: {"host": "knx.lan"} under agents',
        "node install --name house --no-start": "hosts: {house: {node:",
        "hass setup --no-start": "start it with kv up --install",
        "agent uninstall rules house": "remove the agent from the house's files",
        "mqtt uninstall": "kv up --uninstall",
        "node uninstall house": "kv up --uninstall",
    }.items():
        done = kv_here(*command.split(), "--user")
        assert done.code == 4, command
        assert advice in done.err
    assert {file: file.read_text() for file in (root / "systemd/user").iterdir()} == before


def test_system_services_of_a_house_can_reach_their_files(kv_here: Kv, root: Path) -> None:
    kv_here("init", str(root / "house"))
    assert kv_here("up", str(root / "house"), "--install", "--system", "--no-start").code == 0
    assert {mode(file) for file in (root / "SYSTEM_UNITS").iterdir()} == {0o644}
    assert mode(root / "AGENT_STATE") == mode(root / "STATE/house/sockets/rules-house") == 0o755
    assert mode(root / "STATE/house/key.pem") == 0o600


def test_the_unit_of_an_agent_can_be_read(kv: Kv, root: Path) -> None:
    assert kv("agent", "install", "rules", "house", "--system", "--no-start", "--node", "attic:1").code == 0
    assert mode(root / "SYSTEM_UNITS") == 0o755
    assert mode(root / "SYSTEM_UNITS/kvagent-rules-house.service") == 0o644


def test_installing_goes_on_if_the_node_is_restarted_under_it(
    kv_here: Kv, root: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """After an upgrade, the steward can have asked for the restart just before it was stopped."""
    rounds = []

    def settle(steward: Steward, _start: object) -> Lineup:
        rounds.append(steward)
        if len(rounds) == 1:
            raise Unavailable("unavailable", "the connection was closed")
        return steward.planned()

    install.RUNNING.mkdir()
    monkeypatch.setattr(install, "run", lambda _commands: None)
    monkeypatch.setattr(Steward, "settle", settle)
    monkeypatch.setattr(running, "is_served", lambda _socket: bool(rounds))
    monkeypatch.setattr(running, "listens", lambda _address: True)
    kv_here("init", str(root / "house"))
    done = kv_here("up", str(root / "house"), "--install", "--user", "--free-ports")
    assert "kvnode house up" in done.out, done.err
    assert len(rounds) == 2


def test_an_upgrade_stops_the_agents_before_their_node(root: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """A counter writes its last pulses as it stops."""
    commands = []
    monkeypatch.setattr(install, "run", commands.extend)
    places = install.Places.of(True, os.environ)
    names = ("kvnode-house.service", "kvagent-gpio-house.service")
    for release in ("1", "2"):
        commands.clear()
        units.install(places, dict.fromkeys(names, f"{HOUSE_MARK}\n# Release {release}\n"))
    steps = [tuple(words[-2:]) for words in commands if "enable" not in words]
    assert steps == [("stop", names[1]), ("restart", names[0]), ("restart", names[1])]


def test_an_upgrade_does_not_stop_a_driver_before_the_rules_of_a_compact_house(root: Path, monkeypatch) -> None:
    commands = []
    monkeypatch.setattr(install, "run", commands.extend)
    places = install.Places.of(True, os.environ)
    programs = Unit("house", (), of_house=True, guests=["rules-house"]), AgentUnit("gpio", "house", (), of_house=True)
    for release in ("1", "2"):
        commands.clear()
        units.install(places, {unit.file_name: f"{unit.text()}# Release {release}\n" for unit in programs})
    steps = [list(words[-3:]) for words in commands if "enable" not in words]
    assert steps == [["restart", *(unit.file_name for unit in programs)]]
