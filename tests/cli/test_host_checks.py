"""The checks of a host, by ``kv doctor`` and the install commands: devices, secrets, ports and the clock."""

from __future__ import annotations

import grp
import os
import socket
import subprocess
import sys
from contextlib import ExitStack, contextmanager
from pathlib import Path

import pytest

from kvnode.data.system.kind_files import servers_of
from kvnode.data.system.time_source import TimeSource
from kvnode.service import holders, host_checks, install
from kvnode.service.install import Places
from kvnode.service.installed_unit import InstalledUnit
from kvnode.service.local_servers import DOCKER, StopGuard, ordering_drop_ins
from kvnode.service.needs import DeviceFile, ListeningPort, PrivateServer, ProgramNeeds, SecretFile, ServiceAccount
from kvnode.service.unit import AgentUnit, HouseUnit, Unit
from kvnode.testing.processes import free_port

OWN_GROUP = 4711


@pytest.fixture(autouse=True)
def machine(tmp_path, monkeypatch):
    """A host with a time server and without the group gpio, whose folders are below `tmp_path`."""
    monkeypatch.setattr(install, "SYSTEM_UNITS", tmp_path / "units")
    monkeypatch.setattr(install, "SYSTEM_CONFIGS", tmp_path / "configs")
    monkeypatch.setattr(install, "RUNNING", tmp_path / "no-systemd")
    monkeypatch.setenv("HOME", str(tmp_path / "home"))
    for name in ("XDG_CONFIG_HOME", "XDG_STATE_HOME"):
        monkeypatch.delenv(name, raising=False)
    monkeypatch.setattr("kvnode.data.clock.time_source", lambda *_: TimeSource.SERVER)
    have_groups(monkeypatch, dialout=OWN_GROUP)


def have_groups(monkeypatch, **ids):
    monkeypatch.setattr(grp, "getgrall", lambda: [grp.struct_group((name, "", id, [])) for name, id in ids.items()])


@pytest.fixture
def line():
    master, slave = os.openpty()
    yield os.ttyname(slave)
    os.close(master)
    os.close(slave)


@contextmanager
def holding(path):
    with (
        open(os.open(path, os.O_RDWR | os.O_NOCTTY), "rb") as port,
        subprocess.Popen(["sleep", "120"], stdin=port) as one,
    ):
        try:
            yield one.pid
        finally:
            one.kill()


def examine(*needs, groups=None, folder="/var/lib/kvagents/x", may_be_running=False):
    account = None if groups is None else ServiceAccount(Path(folder), frozenset(groups), sees_homes=False)
    return host_checks.examine([ProgramNeeds("gpio/house", needs, account, may_be_running, "kv agent install")])


@pytest.fixture
def chip(tmp_path):
    file = tmp_path / "gpiochip0"
    file.touch()
    file.chmod(0o660)
    if os.geteuid() == 0:
        os.chown(file, -1, OWN_GROUP)
    return file


def test_a_chip_without_its_group(chip, tmp_path):
    (finding,) = examine(DeviceFile("gpio", f"{tmp_path}/gpiochip*"), groups=())
    assert f"may not open {chip}" in finding.what
    assert "no group gpio" in finding.what
    assert finding.way_out.startswith('run sudo groupadd --system gpio && echo \'KERNEL=="gpiochip*", GROUP="gpio"')
    assert finding.way_out.endswith("then run kv agent install")


def test_a_chip_that_the_service_may_open_and_a_unit_that_is_older_than_the_group(chip, monkeypatch):
    have_groups(monkeypatch, gpio=chip.stat().st_gid)
    assert examine(DeviceFile("gpio", str(chip)), groups=["gpio"]) == []
    (finding,) = examine(DeviceFile("gpio", str(chip)), groups=())
    assert finding.way_out == "its service is older than that group; run kv agent install"


def test_a_user_who_is_not_in_the_group(chip, monkeypatch):
    have_groups(monkeypatch, gpio=chip.stat().st_gid)
    monkeypatch.setattr(os, "access", lambda *_: False)  # root may open anything
    (finding,) = examine(DeviceFile("gpio", str(chip)))
    assert finding.way_out.startswith("run sudo usermod -aG gpio ")


def test_a_serial_port_is_free_until_another_program_opens_it(line):
    assert examine(DeviceFile("serial", line)) == []
    with holding(line) as pid:
        (finding,) = examine(DeviceFile("serial", line), may_be_running=True)
    assert (f"sleep (process {pid}) has open" in finding.what, finding.way_out) == (True, f"run sudo kill {pid}")


@pytest.mark.needs("socat")
def test_the_program_that_provides_a_virtual_port_does_not_hold_it(tmp_path):
    command = ["socat", "-d", "-d", f"pty,raw,link={tmp_path}/a", f"pty,raw,link={tmp_path}/b"]
    with subprocess.Popen(command, stderr=subprocess.PIPE, text=True) as socat:
        try:
            next(text for text in socat.stderr if "starting data transfer" in text)
            assert examine(DeviceFile("serial", f"{tmp_path}/a")) == []
        finally:
            socat.kill()


def test_a_console_and_its_login_prompt_as_a_user_sees_them(line, tmp_path, monkeypatch):
    number, proc = os.stat(line).st_rdev, tmp_path / "proc"
    (proc / "612").mkdir(parents=True)
    (proc / "612/stat").write_text(f"612 (agetty) S 1 612 612 {number} 612 4194560\n")
    (proc / "612/comm").write_text("agetty\n")
    (proc / "612/cgroup").write_text("0::/system.slice/system-serial\\x2dgetty.slice/serial-getty@ttyAMA0.service\n")
    monkeypatch.setattr(holders, "PROC", proc)
    (finding,) = examine(DeviceFile("serial", line))
    assert finding.way_out == "run sudo systemctl mask --now serial-getty@ttyAMA0.service"
    (proc / "consoles").write_text(f"ttyAMA0              -W- (EC   a)  {os.major(number)}:{os.minor(number)}\n")
    (finding,) = examine(DeviceFile("serial", line))
    assert "the system's console" in finding.what


def test_two_programs_on_one_serial_port(line):
    def wanted_by(*names):
        return host_checks.examine([ProgramNeeds(name, [DeviceFile("serial", line)]) for name in names])

    assert wanted_by("modbus/a", "modbus/b") == []
    assert [one.what for one in wanted_by("the node", "modbus/a")] == [f"both the node and modbus/a need {line}"]


@pytest.mark.parametrize(("words", "is_reported"), [((), True), (("kvnode",), False)])
def test_a_port_in_the_hands_of_a_running_program_is_its_own(words, is_reported):
    port = ListeningPort("127.0.0.1", free_port())
    assert examine(port) == []
    with ExitStack() as stack:
        with socket.create_server(port) as server:
            command = [sys.executable, "-c", "import time; print(flush=True); time.sleep(120)", *words]
            holder = stack.enter_context(subprocess.Popen(command, stdin=server, stdout=subprocess.PIPE))
        stack.callback(holder.kill)
        holder.stdout.readline()
        assert f"sudo kill {holder.pid}" in examine(port)[0].way_out
        assert bool(examine(port, may_be_running=True)) == is_reported


def test_secrets(tmp_path, monkeypatch):
    key = tmp_path / "key.pem"
    assert examine(SecretFile(key, is_optional=True)) == []
    assert "does not exist" in examine(SecretFile(key))[0].what
    key.touch()
    key.chmod(0o644)
    assert examine(SecretFile(key, is_private=True))[0].way_out == f"run chmod 600 {key}"
    key.chmod(0o600)
    assert examine(SecretFile(key, is_private=True), groups=(), folder=tmp_path) == []
    monkeypatch.setattr(host_checks, "TEMPORARY", ())
    monkeypatch.setattr(host_checks, "HOMES", ())
    (finding,) = examine(SecretFile(key), groups=())
    assert "is closed to other users" in finding.what
    assert f"sudo install -D -m 600 {key} /var/lib/kvagents/x/key.pem" in finding.way_out
    monkeypatch.setattr(host_checks, "HOMES", (str(tmp_path),))
    assert f"services do not see {tmp_path}" in examine(SecretFile(key), groups=())[0].what
    assert examine(SecretFile(Path("/etc/passwd")), groups=()) == []


# -- the commands ----------------------------------------------------------------------------------------------------


def test_the_install_commands_warn_and_go_on(kv, line, monkeypatch):
    monkeypatch.setattr("kvnode.data.clock.time_source", lambda *_: TimeSource.NONE)
    port = free_port()
    with holding(line) as pid, socket.create_server(("127.0.0.1", port)):
        for command, says in (
            (f"node install --user --name a --listen 127.0.0.1:{free_port()} --peer serial:{line}", f"kill {pid}"),
            ("agent install gpio house --system", "no group gpio"),
            (f"agent install satellite house --user --listen 127.0.0.1:{port}", f"port 127.0.0.1:{port}"),
            (f"mqtt install --user --listen 127.0.0.1:{port}", f"port 127.0.0.1:{port}"),
            (f"web install --user --listen 127.0.0.1:{port}", f"port 127.0.0.1:{port}"),
        ):
            done = kv(*command.split(), "--dry-run")
            first, clock = done.err.splitlines()
            assert (done.code, says in first, "battery clock" in clock) == (0, True, True), command


def test_a_house_before_its_first_start(kv_here, line, tmp_path):
    os.chmod(line, 0o666)  # for a system service
    ports = {name: free_port() for name in ("node", "broker", "web")}
    servers = ", ".join(f'{name}: {{listen: "127.0.0.1:{port}"}}' for name, port in ports.items())
    values = "values:\n  home.power: {modbus: {register: 0}}\n"
    (tmp_path / "house.yaml").write_text(
        f"hosts:\n  attic: {{{servers}}}\nagents:\n  modbus: {{port: {line}}}\n{values}"
    )
    doctor = ("doctor", str(tmp_path), "--node", f"127.0.0.1:{free_port()}")
    sound = kv_here(*doctor)
    assert (sound.code, sound.out.splitlines()[-1]) == (0, "no problems found")
    with holding(line), socket.create_server(("127.0.0.1", ports["broker"])):
        found = kv_here(*doctor, "--format", "json")
        installing = kv_here("up", str(tmp_path), "--install", "--dry-run")
    problems = [row for row in found.json if row["severity"] == "error"]
    assert (found.code, [row["area"] for row in problems]) == (1, ["ports", "devices"])
    assert installing.err.splitlines() == [f"kv: warning: {row['what']}; {row['way_out']}" for row in problems]


def test_the_doctor_reads_installed_units(kv_here, line, tmp_path):
    nowhere = f"127.0.0.1:{free_port()}"
    kv_here("node", "install", "--user", "--no-start", "--name", "a", "--listen", nowhere, "--peer", f"serial:{line}")
    unit = tmp_path / "home/.config/systemd/user/kvnode-a.service"
    unit.write_text(unit.read_text().replace("SystemCallFilter=adjtimex", "#"))
    with holding(line):
        _, device, clock = kv_here("doctor", "--node", nowhere, "--format", "json").json
    assert device["what"].startswith(f"the node a needs {line}, which sleep")
    config = tmp_path / "home/.config/kvnode/a.yaml"
    assert clock["way_out"] == f"run kv node install --config {config} --user && systemctl --user restart {unit.name}"


@pytest.mark.parametrize(
    ("runs", "installs"),
    [
        ("agent run job house --programs /srv --data /d", "agent install job house --programs /srv"),
        ("mqtt serve --cluster-users --data /d", "mqtt install --cluster-users"),
        ("web --data /d", "web install"),
    ],
)
def test_the_command_that_has_installed_a_unit(runs, installs, tmp_path):
    (tmp_path / "x.service").write_text(AgentUnit("x", "", ["python", "-m", "kvnode", *runs.split()]).text())
    assert InstalledUnit(Places(True, *[tmp_path] * 3), "x.service").install_command() == f"kv {installs} --user"


@pytest.mark.parametrize("user", [True, False])
def test_every_unit_may_ask_about_the_clock_but_not_set_it(user):
    units = (Unit("a", (), user), AgentUnit("x", "", (), user), HouseUnit("a", (), user))
    for text in (unit.text() for unit in units):
        assert "\nSystemCallFilter=adjtimex clock_adjtime " in text
        assert "ProtectClock" not in text
        assert user or "\nCapabilityBoundingSet=" in text
        assert "CAP_SYS_TIME" not in text


@pytest.mark.parametrize(("address", "warnings"), [("127.0.0.1", 0), ("0.0.0.0", 1)])
def test_a_server_without_logins_must_listen_on_loopback(address, warnings):
    with socket.create_server((address, 0)) as server:
        findings = examine(PrivateServer("owserver", server.getsockname()[1], "close it"))
    assert len(findings) == warnings
    assert all("owserver listens on port" in str(finding) and "close it" in str(finding) for finding in findings)


def test_a_container_s_owner_gets_a_guard_that_leaves_docker_s_unit_alone(tmp_path):
    enabled = tmp_path / "units/multi-user.target.wants"
    enabled.mkdir(parents=True)
    (enabled / "owserver.service").touch()
    assert StopGuard("knx-house", servers_of("knx")).how_to_install(DOCKER) == []
    guard = StopGuard("onewire-house", servers_of("onewire"))
    [command] = guard.how_to_install(DOCKER)
    subprocess.run(command.replace("sudo ", "").replace("systemctl", "true"), shell=True, check=True)
    assert {file.name for file in enabled.parent.iterdir()} == {enabled.name, "kvstop-onewire-house.service"}
    lines = (tmp_path / "units" / guard.unit).read_text().splitlines()
    assert "After=owserver.service basic.target docker.service" in lines
    assert guard.how_to_install(DOCKER) == []


def test_only_the_drop_in_that_an_earlier_release_advised_is_to_be_removed(tmp_path):
    folder = tmp_path / "units/docker.service.d"
    folder.mkdir(parents=True)
    (folder / "after-home-assistant.conf").write_text("[Unit]\nAfter=home-assistant.service\n")
    (folder / "after-nas.conf").write_text("[Unit]\nAfter=nas.mount\n")
    assert list(ordering_drop_ins()) == [folder / "after-home-assistant.conf"]
