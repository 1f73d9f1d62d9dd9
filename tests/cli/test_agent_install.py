"""``kv agent install``: the unit it would write, what systemd says of it, and what goes into the tree."""

from __future__ import annotations

import subprocess
from collections.abc import Callable
from pathlib import Path as FilePath

import pytest

from kvnode.client import errors
from kvnode.core.path import Path
from kvnode.service import install
from kvnode.service.unit import AgentUnit
from tests.cli.conftest import Result
from tests.cli.fake import FakeClient, Trust

Kv = Callable[..., Result]


@pytest.fixture(autouse=True)
def trust(fake: FakeClient) -> Trust:
    return fake.trust


@pytest.fixture(autouse=True)
def places(tmp_path: FilePath, monkeypatch: pytest.MonkeyPatch) -> FilePath:
    """The system's folders lie below `tmp_path`, and systemd does not run."""
    monkeypatch.setattr(install, "SYSTEM_UNITS", tmp_path / "units")
    monkeypatch.setattr(install, "RUNNING", tmp_path / "no-systemd")
    monkeypatch.setenv("HOME", str(tmp_path / "home"))
    for name in ("XDG_CONFIG_HOME", "XDG_STATE_HOME"):
        monkeypatch.delenv(name, raising=False)
    return tmp_path


def unit_of(kv: Kv, *args: str) -> str:
    (text,) = kv("agent", "install", *args, "--dry-run", "--format", "json").json["files"].values()
    return str(text)


def test_configuration_goes_to_the_tree_and_the_rest_into_the_unit(kv: Kv, fake: FakeClient, places: FilePath) -> None:
    words = ("--system", "--no-start", "--node", "attic:1", "--server", "ow.lan:4304")
    assert kv("agent", "install", "onewire", "house", *words).code == 0
    assert fake.entries[Path.parse("agent.onewire.house")].value == {"server": "ow.lan:4304"}
    unit = (places / "units/kvagent-onewire-house.service").read_text()
    assert "-m kvnode agent run onewire house --node attic:1\n" in unit
    assert "StateDirectory=kvagents/onewire-house\n" in unit


def test_a_dry_run_changes_nothing(kv: Kv, fake: FakeClient, places: FilePath) -> None:
    found = kv("agent", "install", "onewire", "house", "--system", "--server", "ow.lan:4304", "--dry-run")
    assert '# agent.onewire.house\n{"server": "ow.lan:4304"}' in found.out
    assert (fake.calls, list(places.iterdir())) == ([], [])


def test_only_kinds_that_need_devices_can_open_them(kv: Kv) -> None:
    assert "PrivateDevices=yes" in unit_of(kv, "onewire", "house", "--system")
    modbus = unit_of(kv, "modbus", "house", "--system")
    assert "PrivateDevices" not in modbus
    assert "DeviceAllow=char-ttyUSB rw" in modbus
    assert "gpiochip" not in modbus


def test_a_group_that_the_machine_lacks_would_keep_the_service_from_starting() -> None:
    assert "SupplementaryGroups=gpio\n" in AgentUnit("gpio", "a", (), devices=("gpio",), groups=("gpio",)).text()
    assert "SupplementaryGroups" not in AgentUnit("gpio", "a", (), devices=("gpio",)).text()


def test_a_user_s_agent_has_the_folder_that_it_has_when_run_by_hand(kv: Kv, places: FilePath) -> None:
    unit = unit_of(kv, "onewire", "house", "--user")
    assert f"--data {places}/home/.local/state/kvagents/onewire-house\n" in unit
    assert "DynamicUser" not in unit


@pytest.mark.parametrize(
    ("args", "says"),
    [
        (("a b",), "cannot be the name of a service"),
        (("house", "--interval", "often"), "--interval"),
        (("house", "--secrets", "/etc/s.yaml"), "keeps its files in /var/lib/kvagents/onewire-house"),
    ],
)
def test_what_would_not_work_is_said_before_anything_is_written(
    kv: Kv, fake: FakeClient, places: FilePath, args: tuple[str, ...], says: str
) -> None:
    found = kv("agent", "install", "onewire", "--system", *args)
    assert (found.code, found.out, found.err.count("\n")) == (2, "", 1)
    assert says in found.err
    assert (fake.calls, list(places.iterdir())) == ([], [])


@pytest.mark.parametrize(
    ("kind", "option", "value"), [("rules", "--zone", "Berlin"), ("onewire", "--server", "ow.lan:port")]
)
def test_an_option_that_the_agent_would_reject_installs_nothing(
    kv: Kv, places: FilePath, kind: str, option: str, value: str
) -> None:
    found = kv("agent", "install", kind, "house", "--user", "--no-start", option, value)
    assert (found.code, list(places.iterdir())) == (2, [])
    assert f"{option}: " in found.err


def test_without_a_node_there_is_no_place_for_its_configuration(kv: Kv, fake: FakeClient) -> None:
    fake.fails = errors.error("unavailable", "no node")
    assert kv("agent", "install", "onewire", "house", "--user", "--no-start", "--server", "a:1").code == 3


def test_a_node_may_come_later(kv: Kv, fake: FakeClient, trust: Trust, monkeypatch: pytest.MonkeyPatch) -> None:
    async def away() -> None:
        raise errors.error("unavailable", "no node")

    monkeypatch.setattr(trust, "get", away)
    assert kv("agent", "install", "onewire", "house", "--user", "--no-start").code == 0


def test_in_a_secured_cluster_it_says_how_the_agent_gets_a_user(kv: Kv, trust: Trust) -> None:
    words = ("agent", "install", "onewire", "house", "--system", "--no-start")
    assert "kv user add" not in kv(*words).out
    trust.found = object()
    said = kv(*words).out
    assert "kv user add onewire-house-" in said
    assert "--agent onewire/house --group onewire-house" in said
    assert "restart kvagent-onewire-house.service" in said
    assert "user join CODE --name onewire-house-" in said
    assert "--folder /var/lib/kvagents/onewire-house" in said


def test_uninstall_keeps_the_folder(kv: Kv, places: FilePath) -> None:
    kv("agent", "install", "onewire", "house", "--user", "--no-start")
    folder = places / "home/.local/state/kvagents/onewire-house"
    folder.mkdir(parents=True)
    found = kv("agent", "uninstall", "--user", "onewire", "house", "--format", "json").json
    assert found["kept"] == [str(folder)]
    assert not FilePath(found["removed"]).exists()
    assert kv("agent", "uninstall", "--user", "onewire", "house").code == 1


@pytest.mark.needs("systemd-analyze")
@pytest.mark.parametrize("devices", [(), ("serial", "gpio")])
def test_systemd_takes_the_unit_and_finds_it_well_closed(places: FilePath, devices: tuple[str, ...]) -> None:
    unit = AgentUnit("toy", "a", ["/bin/true", "with blank", "50%"], devices=devices, groups=("dialout",))
    file = places / unit.file_name
    file.write_text(unit.text())
    done = subprocess.run(["systemd-analyze", "verify", str(file)], capture_output=True, text=True, check=False)
    assert [line for line in done.stderr.splitlines() if unit.file_name in line] == []
    limit = ["--threshold=25", "--offline=true"]
    done = subprocess.run(
        ["systemd-analyze", "security", *limit, str(file)], capture_output=True, text=True, check=False
    )
    assert done.returncode == 0, done.stdout[-300:]


def test_the_broker_is_installed_by_the_same_code(kv: Kv, places: FilePath) -> None:
    words = ("--system", "--listen", "0.0.0.0:1883")
    assert "other machines can reach 0.0.0.0:1883" in kv("mqtt", "install", *words).err
    assert "keeps its files in /var/lib/kvagents/mqtt" in kv("mqtt", "install", *words, "--users", "/etc/users").err
    assert list(places.iterdir()) == []
    users = "/var/lib/kvagents/mqtt/users"
    assert kv("mqtt", "install", *words, "--users", users, "--no-start").code == 0
    unit = (places / "units/kvagent-mqtt.service").read_text()
    command = f"mqtt serve --listen 0.0.0.0:1883 --users {users} --data /var/lib/kvagents/mqtt"
    assert f"-m kvnode {command}\n" in unit
    assert "Written by `kv mqtt install`" in unit
    assert kv("mqtt", "uninstall", "--system").code == 0


@pytest.mark.parametrize("server", ["mqtt", "web"])
def test_a_server_refuses_a_data_folder_that_it_would_not_use(kv: Kv, places: FilePath, server: str) -> None:
    install, own = (server, "install", "--dry-run", "--data"), f"/var/lib/kvagents/{server}"
    for mode in ("--user", "--system"):
        done = kv(*install, f"{own}/other", mode)
        assert (done.code, "always keeps its files in" in done.err) == (2, True)
    assert kv(*install, own, "--system").code == 0
