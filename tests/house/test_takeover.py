"""A house and the install commands share one installation. tests/package/test_one_installation.py runs the services."""

from __future__ import annotations

import io
import os
import tarfile
from pathlib import Path

import pytest

from kvhouse.editing.host_options import with_host
from kvhouse.files.compiling import compile_house
from kvhouse.files.folder import merge
from kvhouse.host.hosts import Layout
from kvhouse.host.lineup import read_lineup
from kvhouse.upkeep import archive
from kvnode.service.installation import Installation
from tests.house.test_install import root
from tests.support.commands import fake, kv, kv_here

__all__ = ["fake", "kv", "kv_here", "root"]

strict = pytest.mark.parametrize("root", [0o077], indirect=True)
BROKER = {"listen": ["[::]:1883", "[::]:1884"], "users": "/a: #b"}


@pytest.fixture
def install(kv_here, root: Path, monkeypatch: pytest.MonkeyPatch):
    monkeypatch.chdir(root)
    monkeypatch.setenv("KV_NODE", f"unix:{root}/kvnode/attic.sock")

    def run(command: str, code: int = 0) -> str:
        done = kv_here(*command.split(), "--user", "--no-start")
        assert done.code == code, done.err
        return done.err

    return run


def options_of(program: str) -> dict:
    return read_lineup(Layout.of("attic", os.environ).last_lineup).programs[program].options


@pytest.mark.parametrize("line_end", ["\n", "\r\n"])
@pytest.mark.parametrize(
    "hosts",
    [
        "",
        "hosts:",
        "hosts: {house: {}}",
        "hosts:\n  house: {}",
        "hosts:\n    house:",
        "hosts:\n  house:\n    web: {listen: '[::]:80'}",
        "hosts:\n  house:\n    broker:\n      listen: 127.0.0.1:1",
    ],
)
def test_options_are_written_into_any_form_of_a_host(hosts: str, line_end: str) -> None:
    text = f"{hosts}  # mine\nzone: UTC".replace("\n", line_end)
    texts = with_host({"house.yaml": text}, "house", "attic", {"broker": BROKER})
    (host,) = compile_house(merge(texts)).hosts.values()
    assert (host.name, host.servers["broker"].value, "web" in host.servers) == ("attic", BROKER, "web" in hosts)
    assert "# mine" in texts["house.yaml"]


@strict
def test_a_house_takes_over_names_keys_and_options(kv_here, install, root: Path) -> None:
    (root / "users").touch()
    for _ in range(2):
        install("node install --name attic --secure --yes --http 127.0.0.1:27599")
    key = (root / "kvnode/attic/key.pem").read_bytes()
    install("mqtt install --listen [::]:1883 --listen [::1]:1884 --users users --allow-anonymous")
    install("agent install hass upstairs --log-level debug")
    assert "next: kv up house --install" in kv_here("init", "house").out
    before = (root / "house/house.yaml").read_text()
    assert "takes over kvnode-attic, kvagent-mqtt, kvagent-hass-upstairs" in install("up house --install --dry-run")
    assert (root / "house/house.yaml").read_text() == before
    assert "the node attic is installed" in install("up house --install --host house", code=4)

    assert "created a secured cluster" not in install("up house --install")
    assert not Installation.of_this_host().outside_house
    assert [file.read_bytes() for file in root.glob("kvnode/*/key.pem") if file.parent.name != "admin"] == [key]
    assert options_of("node")["http"] == "127.0.0.1:27599"
    assert options_of("hass/upstairs")["log-level"] == "debug"
    broker = {"listen": ["[::]:1883", "[::1]:1884"], "users": str(root / "users"), "allow-anonymous": True}
    assert options_of("broker").items() >= broker.items()
    assert f"start it with kv up {root}/house --host attic --install" in kv_here("doctor").out


@strict
def test_a_broker_without_logins_stays_open_but_only_where_it_was(install, root: Path) -> None:
    install("node install --name attic")
    install("mqtt install")
    (root / "house.yaml").write_text('hosts: {attic: {broker: {listen: "[::]:1883"}}}')
    assert "the broker admits anyone" in install("up --install", code=4)
    (root / "house.yaml").write_text("rules: {bad: {whlie: x}}")
    install("up --install", code=2)
    assert not (root / "kvnode/attic/key.pem").exists()
    (root / "house.yaml").write_text("address: 192.0.2.10")
    install("up --install")
    assert options_of("broker").items() >= {"listen": "127.0.0.1:1883", "insecure": True}.items()


@strict
def test_the_doctor_misses_a_keyring(kv_here, install, root: Path) -> None:
    install("agent install knx house")
    (folder := root / "kvagents/knx-house").mkdir(parents=True, exist_ok=True)
    (folder / "secrets.yaml").write_text("knx.lan: {keyring: house.knxkeys, keyring_password: words}")
    assert "house.knxkeys, which does not exist" in kv_here("doctor").out
    (folder / "house.knxkeys").touch()
    assert "knxkeys" not in kv_here("doctor").out


@strict
def test_a_restore_prints_the_commands_of_its_backup(kv_here, root: Path) -> None:
    fixtures = Path(__file__).parents[1] / "fixtures/house-1"
    with tarfile.open(fixtures / "backup.tar.gz") as old, tarfile.open(root / "new.tar", "w") as new:
        for member in old:
            is_header = member.name == archive.HEADER
            data = (fixtures / archive.HEADER).read_bytes() if is_header else old.extractfile(member).read()
            member.size = len(data)
            new.addfile(member, io.BytesIO(data))
    assert kv_here("restore", str(root / "new.tar")).out.splitlines()[1:] == [
        "next: kv node install --config /srv/kvnode/attic.yaml --user",
        "next: kv mqtt install --listen '[::]:1883' --cluster-users --user",
    ]


@strict
@pytest.mark.parametrize("program", ["kv", "-/usr/bin/kv", "/usr/bin/python3 -P -m kvnode", "/usr/local/bin/wrapper"])
def test_a_command_line_that_was_edited_by_hand_is_read_or_refused(install, root: Path, program: str) -> None:
    install("node install --name attic --secure --yes")
    install("mqtt install")
    (drop_ins := root / "systemd/user/kvagent-mqtt.service.d").mkdir()
    command = f"{program} mqtt serve \\\n  --listen [::]:1884 \\\n# --insecure \\\n  --cluster-users"
    (drop_ins / "override.conf").write_text(f"[Service]\nExecStart=\nExecStart={command}\n")
    (root / "house.yaml").write_text("zone: UTC")
    if program.endswith("wrapper"):
        assert "cannot read the options of kvagent-mqtt" in install("up . --install --dry-run", code=4)
    else:
        broker = next(unit for unit in Installation.of_this_host().units if unit.name == "kvagent-mqtt.service")
        assert broker.options() == {"listen": "[::]:1884", "cluster-users": True}
        assert "[::]:1884" in install("up . --install --dry-run")
