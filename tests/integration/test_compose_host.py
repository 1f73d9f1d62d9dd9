"""compose/host, with processes in place of its containers. tests/package/test_machines.py runs it under Docker."""

from __future__ import annotations

import json
import os
import re
import shutil
import subprocess
import sys
from contextlib import ExitStack

import pytest

from distribution.dist import pack, write_building_compose, write_pulling_compose
from distribution.images import Image
from kvagents.framework.claims.process import Process
from kvnode.data.system.entry_points import AGENTS, installed
from kvnode.data.system.user_folders import CONTAINERS_LINK, NODE_VARIABLE
from kvnode.service import compose
from kvnode.service.containers import read_settings
from kvnode.service.install import Places
from kvnode.service.installation import Installation
from kvnode.service.stages import Stage
from kvnode.testing.processes import NodeProcess, environment, free_port
from tests.integration import test_compose
from tests.integration.build_context import ROOT
from tests.integration.test_admitting import attic, kv, kv_here, writer_of
from tests.support.nodes import wait_for

__all__ = ["attic", "kv", "kv_here"]
pytestmark = pytest.mark.integration


@pytest.fixture
def folder(kv, tmp_path_factory, monkeypatch):
    """The machine's folder. `kv` runs as in the service admin."""
    top = tmp_path_factory.mktemp("c")
    monkeypatch.setenv(NODE_VARIABLE, "attic")
    monkeypatch.setenv("XDG_STATE_HOME", str(top))
    monkeypatch.setenv("XDG_CONFIG_HOME", str(top / "config"))
    monkeypatch.setenv("KV_NODE", f"unix:{top}/kvnode/attic.sock")
    monkeypatch.setenv("COMPOSE_PROFILES", "")
    return top


@pytest.fixture
def spawn(tmp_path):
    """Run a module without the admin's key and socket, until it has printed a text."""
    with ExitStack() as stack:

        def run(*words, until, **variables):
            log = tmp_path / f"{len(list(tmp_path.glob('*.out')))}.out"
            env = environment() | {"XDG_CONFIG_HOME": str(tmp_path / "none"), "KV_NODE": ""} | variables
            streams = {"stdout": stack.enter_context(log.open("w")), "stderr": subprocess.STDOUT}
            process = stack.enter_context(
                subprocess.Popen([sys.executable, "-m", *map(str, words)], env=env, **streams)
            )
            stack.callback(process.kill)
            wait_for(lambda: until in log.read_text() or process.poll() is not None, until)
            assert until in log.read_text()
            return process

        yield run


@pytest.mark.needs("docker-compose")
def test_each_kind_has_a_profile_that_mounts_only_its_folder(tmp_path):
    shutil.copytree(ROOT / "compose/host", tmp_path, dirs_exist_ok=True)
    (tmp_path / ".env").write_text((tmp_path / "env.example").read_text().replace("${HOME}", ""))
    (tmp_path / "further.yml").write_text(compose.how_to_enable("attic", ["knx-garden"]).partition("\n")[2])
    overrides = [f"--file={tmp_path / name}" for name in ("override.example.yml", "further.yml")]
    text = test_compose.compose(*overrides, "--profile=*", "config", "--format=json", file=f"{tmp_path}/compose.yml")
    services = json.loads(text)["services"]
    kinds = {entry.name for entry in installed(AGENTS) if entry.module.startswith("kvagents.")}
    folders = {profile: compose.folder_of("attic", profile) for profile in (*kinds, "broker", "web")}
    assert services.keys() == {*folders, "node", "admin", "backup", "resolver", "knx-garden"}
    assert {service["network_mode"] for service in services.values()} == {"host"}
    assert [services[profile]["profiles"] for profile in folders] == [[profile] for profile in folders]
    for name, own in (folders | {"knx-garden": "knx-garden"}).items():
        mounts = {mount["target"]: mount for mount in services[name]["volumes"]}
        assert mounts.pop("/etc/resolv.conf")["read_only"]
        assert mounts.pop("/run/avahi-daemon")["read_only"]
        (mount,) = (mount for target, mount in mounts.items() if not target.startswith("/dev"))
        assert mount["source"] == mount["target"] == services[name]["working_dir"] == f"/kvdata/kvagents/{own}"
    stages = {name: Stage.of(*own.split("-", 1)) for name, own in folders.items()}
    for name, stage in stages.items():
        assert all(stages.get(needed, Stage.NODE) < stage for needed in services[name]["depends_on"])
    assert services["admin"]["read_only"]
    assert all(mount.endswith(":ro") for mount in services["admin"]["tmpfs"])


@pytest.mark.needs("docker-compose")
@pytest.mark.parametrize(
    ("files", "setting", "image"),
    [
        ("clone", "", "kvnode-all:local"),
        ("clone", "KV_IMAGE=", "kvnode-all:local"),
        ("clone", "KV_IMAGE=example.org/own:1", "example.org/own:1"),
        ("download", "", "example.org/kv/agent:1.0.0-rc.1"),
        ("download", "KV_IMAGE=", "example.org/kv/agent:1.0.0-rc.1"),
        ("download", "KV_IMAGE=example.org/own:1", "example.org/own:1"),
    ],
)
def test_the_image_is_either_built_or_pulled(files, setting, image, tmp_path):
    shutil.copytree(ROOT / "compose/host", tmp_path / "clone")
    write_pulling_compose(tmp_path / "download", Image("example.org/KV", "agent", "1.0.0rc1"))
    (tmp_path / files / ".env").write_text(f"KV_NAME=attic\nKV_DIR=/kvdata\nKV_OWNER=1:1\n{setting}\n")
    text = test_compose.compose("--profile=*", "config", "--format=json", file=f"{tmp_path / files}/compose.yml")
    services = json.loads(text)["services"]
    is_built = image.endswith(":local")
    assert {service["image"] for service in services.values()} == {image}
    assert {service["pull_policy"] for service in services.values()} == {"never" if is_built else "missing"}
    assert [name for name, service in services.items() if "build" in service] == (["node"] if is_built else [])


@pytest.mark.needs("docker-compose")
def test_an_archive_without_a_registry_builds_only_the_source_of_its_own_version(tmp_path):
    for version, module in {"1.0.0": "old.py", "2.0.0": "new.py"}.items():
        source = tmp_path / f"kvnode-{version}"
        source.mkdir()
        (source / module).touch()
        write_building_compose(tmp_path / version, pack(source, tmp_path / f"{source.name}.tar.gz", "0"))
        shutil.copytree(tmp_path / version, tmp_path / "project", dirs_exist_ok=True)
    (tmp_path / "project/.env").write_text("KV_NAME=attic\nKV_DIR=/kvdata\nKV_OWNER=1:1\n")
    text = test_compose.compose("config", "--format=json", file=f"{tmp_path}/project/compose.yml")
    context = json.loads(text)["services"]["node"]["build"]["context"]
    assert os.listdir(context) == ["new.py"]


def test_a_machine_is_installed_backed_up_and_restored(kv, folder, spawn, tmp_path, monkeypatch):
    def start_node():
        monkeypatch.chdir(folder / "kvnode")
        return spawn(
            "kvnode.cli.container_entry", "attic", until="ready on", KVNODE_SOCKET=f"{folder}/kvnode/attic.sock"
        )

    port = f"127.0.0.1:{free_port()}"
    assert kv("node install --secure --yes --listen", port).count(f"next: {compose.UP}") == 1
    node = start_node()
    monkeypatch.setenv("COMPOSE_PROFILES", "rules")
    assert "run kv agent install rules house" in kv("doctor", expect=1)
    agent = spawn("kvnode.cli.container_entry", folder / "kvagents/rules-house", until="kv agent install rules house")
    assert kv("agent install rules house --node", port).endswith(f"next: {compose.UP}")
    kv("wait @.status.agent.rules.house --timeout 60")
    assert "add broker to COMPOSE_PROFILES" in kv("mqtt install --listen", f"127.0.0.1:{free_port()}")
    assert "mqtt is installed, but its profile" in kv("doctor", expect=1)
    with monkeypatch.context() as patch:
        assert "but the containers run" not in kv("doctor", expect=1)
        patch.setattr("kvnode.service.compose_installer.installed_version", lambda: "99")
        assert "kv is version 99, but the containers run" in kv("doctor", expect=1)
        assert "kv is version 99" in kv("agent install pid house --dry-run")
    kv("set home.kept 42")
    kv("backup", tmp_path / "attic.tar")
    said = kv("agent uninstall rules house")
    assert "docker compose rm --stop --force rules" in said
    assert "run kv user remove rules-house-attic" in said
    assert agent.wait(60) == 0

    node.kill()
    node.wait()
    monkeypatch.chdir(tmp_path)
    shutil.rmtree(folder)
    monkeypatch.setenv("COMPOSE_PROFILES", "")
    monkeypatch.setenv(NODE_VARIABLE, "shed")
    assert "set KV_NAME" in kv("restore attic.tar", expect=2)
    monkeypatch.setenv(NODE_VARIABLE, "attic")
    assert "add broker,rules to COMPOSE_PROFILES" in kv("restore attic.tar")
    start_node()
    assert kv("get home.kept") == "42"
    kv("user add eva")


@pytest.mark.parametrize(
    ("line", "code", "advice"),
    [
        ("node install", 2, "always secured"),
        ("node install --secure --name shed", 2, "set KV_NAME"),
        ("node install --secure --invite shed", 2, "kv cluster invite"),
        ("node install --secure --data store", 2, "KV_DIR"),
        ("agent install rules house", 3, "kv node install --secure"),
        ("agent install rules house --secrets secrets.yaml", 2, "the container sees only"),
    ],
)
def test_what_a_container_cannot_do_is_refused(kv, folder, line, code, advice):
    assert advice in kv(line, expect=code)
    assert list(folder.iterdir()) == []


@pytest.mark.slow
def test_the_machines_own_kv_and_python_find_the_containers(tmp_path_factory, spawn, monkeypatch):
    home = tmp_path_factory.mktemp("h")
    shutil.copy(ROOT / "compose/host/env.example", home / ".env")
    (home / ".config/kvnode").mkdir(parents=True)
    (home / ".config" / CONTAINERS_LINK).symlink_to(home / ".env")

    def python(*words, **variables):
        env = {"HOME": str(home), **variables}
        done = subprocess.run([sys.executable, *words], env=env, capture_output=True, check=False)
        return (done.stdout + done.stderr).decode().strip()

    def own_kv(line):
        return python("-m", "kvnode", *line.split())

    assert f"{compose.UP} (in {home})" in own_kv(f"node install --secure --yes --listen 127.0.0.1:{free_port()}")
    assert (home / "kvdata/config/kvnode/admin").is_dir()
    monkeypatch.chdir(home / "kvdata/kvnode")
    spawn("kvnode.cli.container_entry", "attic", until="ready on", KVNODE_SOCKET=f"{home}/kvdata/kvnode/attic.sock")
    python("-c", "from kvnode.client import sync; sync.connect().set('home.kept', 42)")
    assert own_kv("get home.kept") == "42"
    (home / ".env").unlink()
    (line,) = own_kv("get home.kept").splitlines()
    assert "to the .env of the containers" in line
    assert line == python("-m", "kvnode", _KV_COMPLETE="bash_complete")  # completion follows the link too
    assert "Usage" in own_kv("--timeout 5 up --help")


@pytest.mark.needs("docker-compose")
def test_settings_are_read_as_compose_reads_them(tmp_path):
    lines = (
        "# Eva's machine",
        "export KV_A = /mnt/my disk  # the SSD",
        'KV_B="${KV_A}/kv#1" # quoted',
        "KV_C='$KV_A'",
        "KV_D=${KV_UNSET:-/srv}/$KV_C#2",
        "KV_E=",
        "KV_F: knx, broker",
    )
    text = "\r\n".join(lines)
    (tmp_path / ".env").write_text(text)
    service = {"image": "none", "environment": {f"KV_{letter}": f"$KV_{letter}" for letter in "ABCDEF"}}
    (tmp_path / "compose.yml").write_text(json.dumps({"services": {"a": service}}))
    config = test_compose.compose("config", "--format=json", file=f"{tmp_path}/compose.yml").replace("$$", "$")
    assert read_settings(text, {}) == json.loads(config)["services"]["a"]["environment"]


def test_stored_commands_are_read():
    env = {NODE_VARIABLE: "attic"} | dict.fromkeys(("HOME", "XDG_STATE_HOME"), f"{ROOT}/tests/fixtures/containers-1")
    assert [" ".join(words) for words in Installation(Places.of(True, env)).commands()] == [
        "node install --name attic --secure",
        "mqtt install --listen 0.0.0.0:1883 --cluster-users",
        "agent install akumuli house --allow 127.0.0.1:8282,127.0.0.1:8181",
    ]


def test_process_ids_of_two_containers_are_not_compared(monkeypatch):
    monkeypatch.setenv(compose.PROGRAM_VARIABLE, "knx-house")
    first = Process.own()
    monkeypatch.setenv(compose.PROGRAM_VARIABLE, "knx-garden")
    assert Process.own().host != first.host


@pytest.mark.parametrize(
    ("run", "own"),
    [("agent run rules house", "rules-house"), ("mqtt serve LISTEN", "mqtt"), ("web LISTEN", "web")],
)
def test_a_program_without_a_key_complains_and_picks_it_up(kv, attic, spawn, tmp_path, run, own):
    kv("cluster lock")
    words = run.replace("LISTEN", f"--listen 127.0.0.1:{free_port()}").split()
    install = compose.install_command(own)
    data = tmp_path / "xdg_state_home/kvagents" / own
    spawn("kvnode", *words, "--node", attic.listen, "--data", data, until=f"run {install}")
    kv(install.removeprefix("kv "), "--user", "--no-start")
    assert writer_of(attic, "@.status.agent") == f"{own}-attic"


@pytest.mark.parametrize(("kind", "code_of_may"), [("mqtt", 0), ("web", 1)])
def test_a_server_is_admitted_as_an_agent_is(kv, attic, tmp_path, kind, code_of_may):
    def install_without_admin_key():
        with pytest.MonkeyPatch.context() as patch:
            patch.setenv("XDG_CONFIG_HOME", str(tmp_path / "none"))
            return kv(f"{kind} install --user --no-start")

    assert "no server waits" in kv(f"agent admit {kind}", expect=2)
    (step,) = re.findall("run: kv (.*); then repeat", install_without_admin_key())
    assert f"admitted as {kind}-attic" in kv(step)
    assert "kv agent admit" not in install_without_admin_key()
    assert (tmp_path / "xdg_state_home/kvagents" / kind / "key.pem").exists()
    kv(f"may {kind}-attic write home.door", expect=code_of_may)


def test_doctor_backup_and_restore_follow_the_variables_of_the_image(kv, kv_here, tmp_path, monkeypatch):
    with NodeProcess("attic", tmp_path, socket=tmp_path / "a.sock") as node:
        image = {"HOME": node.data, "KVNODE_DATA": node.data, "KVNODE_NAME": "attic", "KV_NODE": node.address}
        for name, value in (image | {"KVNODE_LISTEN": node.listen}).items():
            monkeypatch.setenv(name, str(value))
        monkeypatch.delenv("XDG_STATE_HOME")
        monkeypatch.delenv("XDG_CONFIG_HOME")
        kv("cluster provision", node.address)
        assert "needs a login" not in kv_here("doctor").out
        kv("set home.kept 42")
        kv("backup", node.data / "attic.tar")
    shutil.move(node.data / "attic.tar", tmp_path)
    shutil.rmtree(node.data)
    kv("restore", tmp_path / "attic.tar")
    assert not list(node.data.glob(".kv-*"))
    with node:
        assert kv("get home.kept") == "42"
        kv("user add eva")


def test_web_install_names_the_page_and_the_next_step(kv, attic):
    port = free_port()
    said = kv(f"web install --user --no-start --listen 127.0.0.1:{port}")
    assert f"open http://127.0.0.1:{port}/; to log in, run kv web invite NAME" in said
