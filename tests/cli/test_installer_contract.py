"""The contract of an installer, for systemd and for Compose."""

from __future__ import annotations

import json

import pytest

from kvnode.cli.main import main
from kvnode.data.system.user_folders import NODE_VARIABLE
from kvnode.node.config.load import load
from kvnode.service import compose, install
from kvnode.service.errors import ServiceError
from kvnode.service.install import Places
from kvnode.service.installation import installer_for
from kvnode.service.installer import Installer, Service
from kvnode.testing.processes import free_port

AGENT = Service("http", "house", ["agent", "run", "http", "house", "--allow", "a.lan, 100% $b"])
BROKER = Service("mqtt", "", ["mqtt", "serve", "--cluster-users"], by="kv mqtt", needs_data=True)


@pytest.fixture(params=["systemd", "compose"])
def installer(request, tmp_path, monkeypatch) -> Installer:
    monkeypatch.setattr(install, "RUNNING", tmp_path / "no-systemd")
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    monkeypatch.setenv("XDG_CONFIG_HOME", str(tmp_path / "config"))
    monkeypatch.setenv("KV_NODE", f"unix:{tmp_path}/none")
    if request.param == "compose":
        monkeypatch.setenv(NODE_VARIABLE, "attic")
    return installer_for(Places.chosen(True))


@pytest.fixture
def kv(capsys):
    def run(line):
        code = main([*line.split(), "--user"])
        printed = capsys.readouterr()
        assert code == 0, printed.err
        return printed

    return run


@pytest.fixture
def config(installer, kv):
    """The file of an installed node."""
    kv(f"node install --name attic --secure --yes --no-start --listen 127.0.0.1:{free_port()}")
    return installer.places.configs / "attic.yaml"


def add(installer: Installer, service: Service) -> None:
    install.carry_out(installer.plan(service, start=False), installer.places, start=False)


def test_planning_installs_nothing(installer, tmp_path):
    assert installer.plan(AGENT, start=True).files
    assert installer.services() == list(tmp_path.iterdir()) == []


def test_services_are_listed_in_order_with_their_options(installer, config):
    add(installer, AGENT)
    add(installer, BROKER)
    assert [service.name for service in installer.services()] == ["kvnode-attic.service", BROKER.unit, AGENT.unit]
    assert installer.service(AGENT.unit).options()["allow"] == AGENT.words[-1]
    assert installer.node_name(None) == "attic"
    assert installer.how_to_add("knx", "house") == "kv agent install knx house"
    assert installer.how_to_start() in (compose.UP, "systemctl --user start kvnode-attic.service")


def test_removing_a_service_keeps_the_others_and_its_files(installer):
    add(installer, AGENT)
    add(installer, BROKER)
    key = installer.places.agents / AGENT.folder / "key.pem"
    key.parent.mkdir(parents=True, exist_ok=True)
    key.touch()
    assert installer.remove(AGENT.unit, "http/house", [key])[0]["kept"] == [str(key)]
    assert [service.name for service in installer.services()] == [BROKER.unit]
    with pytest.raises(ServiceError, match="no service is installed"):
        installer.remove(AGENT.unit, "http/house", [])


@pytest.mark.parametrize("repeated", ["", "--name attic --secure"])
def test_a_further_option_changes_only_that_setting_of_the_node(installer, kv, config, repeated):
    config.write_text(f"{config.read_text()}log: {{level: debug}}  # for now\n")
    before = load(config, env={}).config
    key = (before.data_dir / "key.pem").read_bytes()
    kv(f"node install {repeated} --peer shed.lan:27590 --no-start")
    after = load(config, env={}).config
    assert (list(after.peers), after.listen, after.log.level) == (["shed.lan:27590"], before.listen, "debug")
    assert "# for now" in config.read_text()
    assert (after.data_dir / "key.pem").read_bytes() == key
    assert 'peers changes from ["shed.lan:27590"]' in kv(f"node install {repeated} --peer barn.lan:1 --no-start").err


@pytest.mark.parametrize("option", ["", "--metered"])
def test_the_node_restarts_only_for_a_change(kv, config, option):
    plan = json.loads(kv(f"node install {option} --dry-run --format json").out)
    restarts = [step for step in (*plan["files"], *plan["commands"]) if " restart " in step or step.endswith(".json")]
    assert bool(restarts) == bool(option)


def test_a_repeated_command_names_the_options_that_it_drops(installer, kv):
    add(installer, BROKER)
    repeated = f"mqtt install --listen 127.0.0.1:{free_port()} --dry-run"
    assert "this drops --cluster-users" in kv(repeated).err
    assert "drops" not in kv(f"{repeated} --cluster-users").err
