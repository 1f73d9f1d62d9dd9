"""Home Assistant's backups of the app, in its real image, made and restored by the steps of the Supervisor."""

from __future__ import annotations

import json
import os
import shlex
import shutil
import socket
import sys
import tarfile
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from functools import partial
from pathlib import Path
from queue import Queue
from threading import Event

import pytest
import yaml
from paho.mqtt.client import CallbackAPIVersion, Client

from distribution.commands import ROOT, BuildError, run, source_date
from kvnode.client import sync
from tests.agents.hass.proof.network import network_of
from tests.package.podman import BASE, PROOF, Podman, eventually
from tests.support.nodes import wait_for
from tests.support.releases import COMMITS

pytestmark = PROOF

LAST_COLD = "1.0.0rc1"
"""The last release that was stopped for a backup."""
ATTIC, APP = "172.30.32.3", "172.30.33.11"
LOGIN = {"username": "door", "password": "a secret"}
WAIT_S = 60
STALL_S = 2
"""How long a peer keeps a restored node waiting. That is less than the node's patience."""


def build_app(podman: Podman, source: Path, folder: Path, image: str) -> dict:
    """Build the app of a source tree, and return its config.yaml."""
    dist = (sys.executable, "-m", "distribution.dist", "--out", folder, "--debian")
    run(*dist, cwd=source, SOURCE_DATE_EPOCH=source_date(ROOT))
    run("tar", "--extract", "--file", next(folder.glob("*home-assistant*")), cwd=folder)
    podman.build(image, folder / "kvnode")
    return yaml.safe_load((folder / "kvnode/config.yaml").read_text()) | {"image": image}


class App:
    """The app as the Supervisor handles it."""

    def __init__(self, podman: Podman, config: dict, folder: Path) -> None:
        self._podman = podman
        self.config = config
        self.options = config["options"] | {"logins": [LOGIN]}
        self.data = folder / "local_kvnode"
        self.data.mkdir(mode=0o755)
        self.is_running = False

    def sh(self, script: str) -> str:
        return self._podman("exec", "app", "sh", "-ec", script)

    def log(self) -> str:
        return self._podman.log("app")

    def client(self) -> sync.Client:
        pid = self._podman("inspect", "--type=container", "--format={{.State.Pid}}", "app")
        return sync.connect(f"unix:/proc/{pid}/root/run/kvnode/node.sock")

    def launch(self) -> None:
        (self.data / "options.json").write_text(json.dumps(self.options))
        network = ("--network=hassio", f"--ip={APP}", "--mac-address=02:00:00:00:00:11")
        self._podman("run", "--detach", "--name=app", *network, f"--volume={self.data}:/data", self.config["image"])
        self.is_running = True

    def start(self) -> None:
        self.launch()
        wait_for(is_broker_up, "the broker")

    def stop(self, *, is_killed: bool = False) -> None:
        self._podman("kill" if is_killed else "stop", *([] if is_killed else ["--time=60"]), "app")
        code = self._podman("wait", "app")
        sys.stdout.write(self.log())
        self._podman("rm", "app")
        self.is_running = False
        assert is_killed or code == "0"

    def back_up(self, archive: Path) -> Path:
        """Archive /data. As for the Supervisor, a file that vanishes or shrinks meanwhile is an error."""
        was_running = self.is_running
        is_cold = self.config["backup"] == "cold"
        if was_running and is_cold:
            self.stop()
        elif was_running:
            self._run_hook("backup_pre")
        with tarfile.open(archive, "w") as tar:
            self._add(tar, self.data)
        if was_running and is_cold:
            self.start()
        elif was_running:
            self._run_hook("backup_post")
        return archive

    def _run_hook(self, key: str) -> None:
        if key in self.config:
            self._podman("exec", "app", *shlex.split(self.config[key]))

    def _add(self, tar: tarfile.TarFile, path: Path) -> None:
        if any(path.match(pattern) for pattern in self.config.get("backup_exclude", ())):
            return
        tar.add(path, Path("data") / path.relative_to(self.data), recursive=False)
        if path.is_dir() and not path.is_symlink():
            for child in path.iterdir():
                self._add(tar, child)

    def restore(self, archive: Path) -> None:
        """Stop the app, and replace /data with files that belong to root."""
        if self.is_running:
            self.stop()
        unpacked = archive.with_suffix(".unpacked")
        unpacked.mkdir()
        run("tar", "--extract", "--file", archive, cwd=unpacked)
        shutil.rmtree(self.data)
        shutil.copytree(unpacked / "data", self.data, symlinks=True)
        shutil.rmtree(unpacked)


def is_broker_up() -> bool:
    with suppress(OSError), socket.create_connection((APP, 1883), 1):
        return True
    return False


class Device:
    """An MQTT client with a persistent session, which does not reconnect."""

    def __init__(self, name: str) -> None:
        self._received: Queue[tuple[str, str]] = Queue()
        self._client = Client(CallbackAPIVersion.VERSION2, name, clean_session=False, reconnect_on_failure=False)
        self._client.username_pw_set(**LOGIN)
        self._client.on_message = lambda *args: self._received.put((args[2].topic, args[2].payload.decode()))
        self._name = name

    def __enter__(self) -> Device:
        self._client.connect(APP)
        self._client.subscribe(f"{self._name}/#", qos=1)
        self._client.loop_start()
        return self

    def __exit__(self, *_: object) -> None:
        self._client.disconnect()
        self._client.loop_stop()

    def publish(self, topic: str, payload: str, *, retain: bool = False) -> None:
        sent = self._client.publish(topic, payload, qos=1, retain=retain)
        sent.wait_for_publish(WAIT_S)
        assert sent.is_published()

    def received(self) -> list[str]:
        """Return the payloads that arrive before the echo of a retained message of its own."""
        marker = (f"{self._name}/~marker", os.urandom(8).hex())
        self.publish(*marker, retain=True)
        messages = iter(partial(self._received.get, timeout=WAIT_S), marker)
        return [payload for topic, payload in messages if topic != marker[0]]


def publish(topic: str, payload: str, *, retain: bool = False) -> None:
    with Device("hub") as hub:
        hub.publish(topic, payload, retain=retain)


def commands_for(name: str) -> list[str]:
    """Connect a device, and return what it receives."""
    with Device(name) as device:
        return device.received()


class Writer:
    """Each round writes a value, counts it, and retains a message. `rounds` is the number of confirmed ones."""

    def __init__(self) -> None:
        self.rounds = 0

    @contextmanager
    def writing(self, app: App) -> Iterator[None]:
        """Write throughout the block. Fails if the broker ends the connection meanwhile."""
        ended = Event()
        with app.client() as kv, Device("meter") as meter, ThreadPoolExecutor(1) as pool:

            def write() -> None:
                while not ended.is_set():
                    kv.set(("home", "log", self.rounds), "x" * 1000)
                    kv.increment("home.rounds")
                    meter.publish(f"readings/{self.rounds}", "1", retain=True)
                    self.rounds += 1

            written = pool.submit(write)
            try:
                enough = self.rounds + 100
                wait_for(lambda: self.rounds >= enough or written.done(), "the first writes")
                yield
            finally:
                ended.set()
            written.result()


def rounds_in(app: App) -> int:
    """Return the number of whole rounds that the app's node has. None may be missing between, or count twice."""
    with app.client() as kv:
        values = sorted(reading.path[-1] for reading in kv.tree("home.log"))
        counted = kv.counter("home.rounds")
        retained = len(list(kv.tree("mqtt.readings")))
        assert values == list(range(len(values)))
        assert len(values) >= counted >= retained >= len(values) - 1
        assert kv.conflicts("home") == []
    return retained


@pytest.fixture(scope="module")
def config(podman: Podman, tmp_path_factory: pytest.TempPathFactory) -> dict:
    return build_app(podman, ROOT, tmp_path_factory.mktemp("app"), "app")


@pytest.fixture
def app(podman: Podman, config: dict, tmp_path: Path) -> Iterator[App]:
    """An app that has not started yet. The test is in its network."""
    podman("network", "rm", "--force", "--time=0", "hassio")
    podman("network", "create", "--subnet=172.30.32.0/23", "hassio")
    try:
        machine = podman("run", "--detach", "--network=hassio", "--ip=172.30.32.2", BASE, "sleep", "infinity")
        with network_of(int(podman("inspect", "--format={{.State.Pid}}", machine))):
            yield App(podman, config, tmp_path)
    finally:
        with suppress(BuildError):
            sys.stdout.write(podman.log("app"))
        podman("network", "rm", "--force", "--time=0", "hassio")


@pytest.fixture(scope="module")
def cold_config(podman: Podman, tmp_path_factory: pytest.TempPathFactory) -> dict:
    source = tmp_path_factory.mktemp("source")
    run("git", "archive", "--output", source / "source.tar", COMMITS[LAST_COLD])
    run("tar", "--extract", "--file", "source.tar", cwd=source)
    return build_app(podman, source, tmp_path_factory.mktemp("cold-app"), "cold-app")


def test_each_backup_under_writes_restores_a_lone_app(app: App, tmp_path: Path) -> None:
    app.start()
    passwords = app.sh("cat /data/kvnode-live/state/passwords.json")
    writer = Writer()
    backups = []
    with writer.writing(app):
        for night in range(3):
            before = writer.rounds
            archive = app.back_up(tmp_path / f"night-{night}.tar")
            assert writer.rounds > before
            backups.append((archive, before, writer.rounds + 1))
    for archive, at_least, at_most in backups:
        app.restore(archive)
        app.start()
        assert at_least <= rounds_in(app) <= at_most
        assert app.sh("cat /data/kvnode-live/state/passwords.json") == passwords
        assert "doubt" not in app.log()


def test_a_restore_in_a_cluster_loses_nothing_and_opens_no_door(app: App, podman: Podman, tmp_path: Path) -> None:
    node = ("node", "run", "--name=attic", "--data=/tmp/attic", "--listen=0.0.0.0:27590", "--insecure")
    podman("run", "--detach", "--name=attic", "--network=hassio", f"--ip={ATTIC}", "--entrypoint=kv", "app", *node)
    attic = partial(podman, "exec", "attic", "sh", "-ec")
    eventually(attic, "kv status")
    attic("kv cluster secure --yes")
    podman("exec", "--detach", "attic", "sh", "-c", "kv cluster invite homeassistant > /tmp/code")
    app.options |= {"peers": [f"{ATTIC}:27590"], "join_code": eventually(attic, "grep join /tmp/code").split()[-1]}
    app.start()

    assert commands_for("garage") == []
    publish("garage/set", "OPEN")  # it waits in the session of the garage, which is offline
    publish("gate/set", "OPEN", retain=True)
    app.sh("kv set home.guest anna")
    writer = Writer()
    with writer.writing(app):
        archive = app.back_up(tmp_path / "night.tar")
    assert commands_for("garage") == ["OPEN"]
    publish("gate/set", "CLOSE", retain=True)
    with writer.writing(app):
        app.sh("kv delete home.guest")
    eventually(attic, "kv verify")

    app.restore(archive)
    podman("pause", "attic")
    app.launch()
    eventually(app.sh, "kv status")
    time.sleep(STALL_S)
    assert not is_broker_up()
    podman("unpause", "attic")
    wait_for(is_broker_up, "the broker")
    assert commands_for("gate") == ["CLOSE"]
    assert commands_for("garage") == []
    assert rounds_in(app) == writer.rounds
    with pytest.raises(BuildError):
        app.sh("kv get home.guest")

    with writer.writing(app):
        pass
    eventually(attic, "kv verify")
    assert rounds_in(app) == writer.rounds
    assert attic("kv get home.rounds") == str(writer.rounds)

    podman("stop", "attic")
    app.restore(archive)
    app.start()  # the broker does not depend on a peer
    assert commands_for("garage") == []


def test_a_stopped_app_is_backed_up_whole_but_without_queued_commands(app: App, tmp_path: Path) -> None:
    app.start()
    assert commands_for("garage") == []
    publish("garage/set", "OPEN")
    app.sh("kv set home.temp 21.5")
    app.stop()
    archive = app.back_up(tmp_path / "stopped.tar")
    app.start()
    assert commands_for("garage") == ["OPEN"]
    app.restore(archive)
    app.start()
    assert app.sh("kv get home.temp") == "21.5"
    assert commands_for("garage") == []


def test_a_killed_app_keeps_its_files_and_its_backup_has_the_last_copy(app: App, tmp_path: Path) -> None:
    app.start()
    app.sh("kv set home.temp 1")
    app.stop()
    app.start()
    wait_for((app.data / "kvnode").exists, "the copy after the start")
    app.sh("kv set home.temp 2")
    app.stop(is_killed=True)
    archive = app.back_up(tmp_path / "killed.tar")
    app.start()
    assert app.sh("kv get home.temp") == "2"
    app.restore(archive)
    app.start()
    assert app.sh("kv get home.temp") == "1"


@pytest.mark.needs("git:history")
def test_an_older_app_is_upgraded_and_its_cold_backup_restores(cold_config: dict, app: App, tmp_path: Path) -> None:
    config = app.config
    app.config = cold_config
    app.start()
    passwords = app.sh("cat /data/kvnode/passwords.json")
    writer = Writer()
    with writer.writing(app):
        pass
    archive = app.back_up(tmp_path / "cold.tar")
    assert commands_for("garage") == []
    publish("garage/set", "OPEN")
    app.sh("kv set home.temp 21.5")
    app.stop()

    app.config = config
    app.start()
    assert app.sh("kv get home.temp") == "21.5"
    assert commands_for("garage") == ["OPEN"]

    for restored in (cold_config, config):  # the Supervisor brings back the backup's version, if it can
        app.restore(archive)
        app.config = restored
        app.start()
        assert rounds_in(app) == writer.rounds
        assert app.sh("cat $(find /data -name passwords.json | sort | head -1)") == passwords
