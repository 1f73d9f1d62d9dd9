"""``kv node install --compose``, and what the other commands then do to the Compose files.

Docker is missing here, or a script that refuses. tests/package/test_machines.py has the real one.
"""

from __future__ import annotations

import json
import os
import shutil

import pytest

from kvnode.cli.main import main
from kvnode.data.system.user_folders import COMPOSE_DIR, CONTAINERS_LINK, NODE_VARIABLE
from kvnode.data.text.yaml_additions import block
from kvnode.service import compose
from kvnode.service.compose_project import Project
from kvnode.service.compose_services import further_agent
from kvnode.service.containers import PROFILES_VARIABLE, PROJECT_VARIABLE, read_settings
from kvnode.testing.processes import free_port
from tests.integration import test_compose
from tests.integration.build_context import ROOT
from tests.integration.test_compose_host import spawn

__all__ = ["spawn"]
pytestmark = pytest.mark.integration

OWN_OVERRIDE = "# Eva's\r\nservices:\r\n    modbus:  # the meter\r\n        environment: [OWN=1]\r\n"


@pytest.fixture
def project(tmp_path_factory, monkeypatch):
    """The unpacked files, in the home of a user who has no Docker."""
    home = tmp_path_factory.mktemp("h")
    (home / "bin").mkdir()
    monkeypatch.setenv("HOME", str(home))
    for name in ("XDG_CONFIG_HOME", "XDG_STATE_HOME"):
        monkeypatch.delenv(name, raising=False)
    for name in (COMPOSE_DIR, NODE_VARIABLE, PROFILES_VARIABLE, PROJECT_VARIABLE):
        monkeypatch.setenv(name, "")  # so that they are restored
    own_files = shutil.ignore_patterns(".env", "compose.override.yml")
    return shutil.copytree(ROOT / "compose/host", home / "kvnode-compose", ignore=own_files)


@pytest.fixture
def kv(project, capsys, monkeypatch):
    def run(line, expect=0):
        with monkeypatch.context() as patch:
            patch.setenv("PATH", str(project.parent / "bin"))
            code = main(line.split())
        printed = capsys.readouterr()
        assert code == expect, printed
        return printed.out + printed.err

    return run


def install_node(kv, project, options="--name attic", expect=0):
    return kv(f"node install --secure --yes --listen 127.0.0.1:{free_port()} --compose {project} {options}", expect)


def settings(project):
    return read_settings((project / ".env").read_text(), {})


def services(project):
    override = f"--file={project}/compose.override.yml"
    text = test_compose.compose(override, "config", "--format=json", file=f"{project}/compose.yml")
    return json.loads(text)["services"]


@pytest.mark.parametrize(
    ("refusal", "step"),
    [
        (None, "install Docker Engine"),
        ("permission denied while trying to connect to the Docker daemon socket", "get access to Docker"),
        ("Cannot connect to the Docker daemon", "start Docker"),
    ],
)
def test_a_machine_is_prepared_without_docker(kv, project, refusal, step):
    home = project.parent
    if refusal:
        (home / "bin/docker").write_text(f'#!/bin/sh\n[ "$1" = compose ] || {{ echo {refusal} >&2; exit 1; }}\n')
        (home / "bin/docker").chmod(0o755)
    said = install_node(kv, project)
    assert f"next: {step}" in said
    assert f"next: {compose.UP} (in {project})" in said
    wanted = {"KV_NAME": "attic", "KV_DIR": f"{home}/kvdata", "KV_OWNER": f"{os.geteuid()}:{os.getegid()}"}
    assert settings(project).items() >= wanted.items()
    assert (home / ".config" / CONTAINERS_LINK).resolve() == project / ".env"
    assert (home / "kvdata").stat().st_mode & 0o777 == 0o700
    assert compose.read_command(home / "kvdata/kvnode/attic")
    assert "not upgraded" in kv("cluster upgrade")


def test_an_existing_file_keeps_its_settings(kv, project):
    own = "\ufeff# Eva's\r\nexport KV_NAME='barn'  # short\r\nKV_DIR=\"${HOME}/my data\"\r\nKV_ZONE=Europe/Oslo\r\n"
    (project / ".env").write_bytes(own.encode())
    for _ in range(2):
        install_node(kv, project, "")
        assert (project / ".env").read_bytes().decode() == f"{own}KV_OWNER={os.geteuid()}:{os.getegid()}\r\n"
    assert "holds the node barn" in install_node(kv, project, "--name shed", expect=2)
    assert "leave the store" in install_node(kv, project, f"--data {project}/other", expect=4)
    other = shutil.copytree(ROOT / "compose/host", project.with_name("other"), ignore=shutil.ignore_patterns(".env"))
    assert "first copy .env" in install_node(kv, other, "", expect=4)


@pytest.mark.parametrize(
    ("options", "code"),
    [("--secure --dry-run", 0), ("", 2), ("--secure --system", 2), ("--secure --name a/b", 2), ("--join CODE", 2)],
)
def test_a_dry_run_or_a_refusal_writes_nothing(kv, project, options, code):
    before = set(project.parent.rglob("*"))
    kv(f"node install --compose {project} {options}", code)
    assert "lacks kvnode's compose.yml" in kv(f"node install --secure --compose {project.parent}", 2)
    assert set(project.parent.rglob("*")) == before


@pytest.mark.slow
@pytest.mark.needs("docker-compose")
def test_agents_get_their_profiles_services_and_devices(kv, project, spawn, monkeypatch):
    data = project.parent / "kvdata"
    install_node(kv, project)
    monkeypatch.chdir(data / "kvnode")
    node = spawn("kvnode.cli.container_entry", "attic", until="ready on", KVNODE_SOCKET=f"{data}/kvnode/attic.sock")
    override = project / "compose.override.yml"
    override.write_bytes(OWN_OVERRIDE.encode())
    kv("agent install modbus house --host meter.lan")
    assert override.read_bytes().decode() == OWN_OVERRIDE
    for _ in range(2):
        kv("agent install modbus house --port /dev/serial/by-id/usb-rs485")
        kv("agent install gpio barn --chip /dev/zero")
        kv("agent install knx garden")
    assert settings(project)["COMPOSE_PROFILES"] == "modbus,gpio-barn,knx-garden"
    assert set(OWN_OVERRIDE.split("\n")[:3]) < set(override.read_bytes().decode().split("\n"))
    before = services(project)
    assert before["modbus"]["device_cgroup_rules"] == ["c 188:* rw", "c 166:* rw"]
    assert before["modbus"]["environment"]["OWN"] == "1"
    assert "/dev/zero" in json.dumps(before["gpio-barn"]["devices"])
    assert before["knx-garden"]["working_dir"] == f"{data}/kvagents/knx-garden"

    kv(f"backup {project.parent}/attic.tar")
    assert "docker compose rm --stop --force knx-garden" in kv("agent uninstall knx garden")
    assert services(project).keys() == before.keys() - {"knx-garden"}

    override.write_text("services: [")
    said = kv("agent install knx cellar")
    assert "cannot edit" in said
    assert "put the lines below into compose.override.yml" in said

    node.kill()
    node.wait()
    monkeypatch.chdir(project)
    shutil.rmtree(data)
    override.unlink()
    (project / ".env").unlink()
    kv(f"restore {project.parent}/attic.tar --compose {project}")
    del before["modbus"]["environment"]["OWN"]
    assert services(project) == before


def test_a_service_that_was_written_by_hand_is_used_and_switched_off(project):
    (project / ".env").write_text("COMPOSE_FILE=compose.yml\n")
    own = project / "compose.override.yaml"
    own.write_text("services:\n  garden:\n    working_dir: ${KV_DIR}/kvagents/knx-garden\n")
    files = Project(project, "attic")
    assert files.enable("knx-garden") == "garden"
    assert files.is_enabled("knx-garden")
    files.disable("knx-garden")
    assert not files.is_enabled("knx-garden")
    assert settings(project) == {"COMPOSE_FILE": "compose.yml:compose.override.yaml"}


@pytest.mark.needs("docker-compose")
def test_only_the_service_of_a_plugin_mounts_the_plugins(project):
    (project / ".env").write_text("KV_NAME=attic\nKV_DIR=/kvdata\nKV_OWNER=1:1\n")
    earlier = block({"services": {"boiler-old": further_agent("knx-old")}}).replace("knx-old", "boiler-old")
    (project / "compose.override.yml").write_text(earlier)
    for folder in 2 * ("boiler-old", "boiler-new", "knx-garden", "knx-house"):
        Project(project, "attic").enable(folder)
    mounts = [(name, mount) for name, service in services(project).items() for mount in service["volumes"]]
    readers = {name: mount["read_only"] for name, mount in mounts if mount["target"] == "/kvdata/kvplugins"}
    assert readers == {"boiler-old": True, "boiler-new": True}
    assert (project / "compose.override.yml").read_text().count("read_only") == 2


def test_stored_devices_are_read():
    fixtures = ROOT / "tests/fixtures"
    assert compose.read_devices(fixtures / "containers-1/kvagents/mqtt") == {}
    folder = fixtures / "containers-2/kvagents/modbus-cellar"
    assert compose.read_devices(folder) == {"serial": ["/dev/serial/by-id/usb-rs485"]}
    assert compose.read_command(folder) == ["agent", "run", "modbus", "cellar"]
