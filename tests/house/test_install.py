"""Installing services gives files the same modes, whatever the umask is."""

from __future__ import annotations

import os
import tempfile
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from kvnode.service import install
from kvnode.service.installed_unit import InstalledUnit
from kvnode.service.unit import HOUSE_MARK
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


def test_a_house_is_one_user_service(kv_here: Kv, root: Path) -> None:
    kv_here("init", str(root / "house"))
    done = kv_here("up", str(root / "house"), "--install", "--user", "--no-start")
    assert done.code == 0, done.err
    [file] = (root / "systemd/user").iterdir()
    assert (file.name, mode(file)) == ("kvhouse-house.service", 0o600)
    assert f"kvnode up {root}/house --host house --service --user\n" in file.read_text()
    assert "WantedBy=default.target" in file.read_text()
    assert "CapabilityBoundingSet" not in file.read_text()
    assert mode(root / "kvnode/house/sockets") == mode(root / "kvagents") == 0o700
    assert kv_here("up", str(root / "house"), "--install", "--user", "--no-start", "--compact").out == ""


def test_an_upgrade_changes_the_unit_and_uninstalling_keeps_the_data(
    kv_here: Kv, root: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    words = ("up", str(root / "house"), "--install", "--user", "--no-start")
    kv_here("init", str(root / "house"))
    first = kv_here(*words).out
    with monkeypatch.context() as patch:
        patch.setattr("kvhouse.runtime.units.version_on_disk", lambda: "99.0")
        assert kv_here(*words).out == first
    assert kv_here("up", "--uninstall", "--user").out == f"removed {root}/systemd/user/kvhouse-house.service\n"
    assert not list((root / "systemd/user").iterdir())
    assert (root / "kvnode/house/key.pem").exists()
    assert "no house is installed" in kv_here("up", "--stop", "--user").err


def test_the_units_of_each_program_go_and_their_drop_ins_are_named(kv_here: Kv, root: Path) -> None:
    words = ("up", str(root / "house"), "--install", "--user", "--no-start")
    kv_here("init", str(root / "house"))
    kv_here(*words)
    folder = root / "systemd/user"
    for name in ("kvnode-house", "kvagent-mqtt", "kvagent-knx-house"):
        (folder / f"{name}.service").write_text(f"{HOUSE_MARK}\n")
    (folder / "kvagent-mine.service").write_text("# made by hand\n")
    drop_in = folder / "kvagent-knx-house.service.d/override.conf"
    drop_in.parent.mkdir()
    drop_in.write_text("[Service]\nNice=1\n")
    assert f"{drop_in} no longer applies" in kv_here(*words).err
    assert {file.name for file in folder.glob("*.service")} == {"kvhouse-house.service", "kvagent-mine.service"}
    assert f"{drop_in} no longer applies" in " ".join(kv_here("doctor").out.split())


def test_a_unit_that_needs_a_replaced_one_is_named(kv_here: Kv, root: Path) -> None:
    kv_here("init", str(root / "house"))
    kv_here("up", str(root / "house"), "--install", "--user", "--no-start")
    gateway = root / "systemd/user/zigbee2mqtt.service"
    gateway.write_text("[Unit]\nRequires=network.target kvagent-mqtt.service\n")
    said = " ".join(kv_here("doctor").out.split())
    assert f"{gateway} names kvagent-mqtt.service, but a house is one service write kvhouse-house.service" in said
    for line in ("# After=kvagent-mqtt.service", "After=kvhouse-house.service kvagent-mqtt.service"):
        gateway.write_text(f"[Unit]\n{line}\n")
        assert gateway.name not in kv_here("doctor").out


def test_the_steward_s_unit_of_release_1_0_0_replaces_itself(kv_here: Kv, root: Path, monkeypatch) -> None:
    commands = []
    monkeypatch.setattr(install, "run", commands.extend)
    done = kv_here("up", str(root / "house"), "--host", "attic", "--install", "--follow", "--user", "--compact")
    assert done.code == 0, done.err
    assert "--host attic --service --user" in (root / "systemd/user/kvhouse-attic.service").read_text()
    assert commands == [["systemctl", "--user", "restart", "--no-block", "kvhouse-attic.service"]]


def test_other_installers_leave_a_house_alone_and_say_what_to_write(kv_here: Kv, root: Path) -> None:
    kv_here("init", str(root / "house"))
    kv_here("up", str(root / "house"), "--install", "--user", "--no-start")
    before = {file: file.read_text() for file in (root / "systemd/user").iterdir()}
    for command, advice in {
        "mqtt install --listen [::]:1883 --no-start": 'broker: {"listen": ["[::]:1883"]} under this host',
        "web install --host home.example --no-start": 'web: {"host": ["home.example"]} under this host',
        "agent install knx house --host knx.lan --no-start": 'knx: {"host": "knx.lan"} under agents',
        "agent install rules house --node cellar:27590 --no-start": "rules: {} under agents",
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


def test_the_programs_of_a_system_service_can_reach_their_files(kv_here: Kv, root: Path) -> None:
    kv_here("init", str(root / "house"))
    assert kv_here("up", str(root / "house"), "--install", "--system", "--no-start").code == 0
    assert {mode(file) for file in (root / "SYSTEM_UNITS").iterdir()} == {0o644}
    assert mode(root / "AGENT_STATE") == 0o755
    assert mode(root / "STATE/house/key.pem") == 0o600


def test_the_unit_of_an_agent_can_be_read(kv: Kv, root: Path) -> None:
    assert kv("agent", "install", "rules", "house", "--system", "--no-start", "--node", "attic:1").code == 0
    assert mode(root / "SYSTEM_UNITS") == 0o755
    assert mode(root / "SYSTEM_UNITS/kvagent-rules-house.service") == 0o644


def test_an_agent_s_unit_waits_for_no_server(kv: Kv, root: Path) -> None:
    assert kv("agent", "install", "onewire", "house", "--system", "--no-start", "--node", "attic:1").code == 0
    unit = InstalledUnit(install.Places.of(False, {}), "kvagent-onewire-house.service")
    assert unit.values("After") == ["network-online.target"]
    assert "--property=After=owserver.service" in unit.values("ExecStartPost")
