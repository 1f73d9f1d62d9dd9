"""Running containers of the last release are upgraded as the manual says, with the files of `make dist`."""

from __future__ import annotations

import json
import shutil
import sys
from pathlib import Path

import pytest

from distribution.commands import run
from distribution.images import Image
from tests.docs.unrun import commands_of
from tests.failover.lan import until
from tests.package.docker_downloads import Downloads, install_downloads, later_downloads, new_machine, switch
from tests.package.docker_files import CACHE, DEBIANS_PYTHON, LOCK
from tests.package.docker_machines import DEVICES, REGISTRY_HOST, USER_ID, Machine, Switch
from tests.package.docker_user import User
from tests.package.podman import eventually
from tests.package.test_house_upgrade import released_package
from tests.package.test_machines import KV, RELAY, assert_healthy, configure
from tests.support.releases import LAST_RELEASE, upcoming_version

__all__ = ["switch"]
NEEDED = ("unshare", "runc", "iptables", "mmdebstrap", "sudo", "mosquitto_pub", "git:history")
pytestmark = [pytest.mark.proof, pytest.mark.timeout(3600), pytest.mark.needs(*NEEDED)]

RULE = {"in": "home", "while": "wet", "do": {"relay": True}, "else": {"relay": False}}
HOUSE = {
    "hosts": {"attic": {}},
    "values": {
        "home.relay": {"set": True, "modbus": {"host": "meter.lan", "register": 0, "register_type": "coil"}},
        "home.wet": {"kind": "switch"},
    },
    "rules": {"drain": RULE},
}


def add_released_images(machine: Machine, source: Path) -> None:
    """Build two images of the last release, in place of a pull. The base image gains the libraries of that time."""
    former = set((source / "distribution/requirements.lock").read_text().splitlines())
    former -= set(LOCK.read_text().splitlines())
    wheels = machine.clone / "wheels"
    wheels.mkdir()
    if former:
        run(sys.executable, "-m", "pip", "--python", DEBIANS_PYTHON, "wheel", "--no-deps", "-w", wheels, *former)
    shutil.copytree(source, machine.clone / "source", ignore=shutil.ignore_patterns("dist", "tests", "*.tar"))
    run("chown", "--recursive", f"{USER_ID}:{USER_ID}", machine.clone)
    machine.import_base_image()
    machine.sh("docker build --tag debian:12-slim --file - wheels", input="FROM debian:12-slim\nCOPY . /wheels")
    machine.sh(f"docker build --target agent --tag {Image(REGISTRY_HOST, 'agent', LAST_RELEASE).reference} source")
    machine.sh("docker build --target house --tag kvnode-house source")


def check_rule(switch: Switch, machine: Machine, kv: str) -> None:
    """Let the rule switch the relay on and off, and ask the device itself."""
    read = (*switch.enter, *KV, "modbus", "read", DEVICES, "0", "-t", "coil", "--format=json")
    for value in ("true", "false"):
        machine.sh(f"{kv} set home.wet {value}")
        until(lambda value=value: value in eventually(run, *read), f"the relay's {value}")


def version_of(machine: Machine, kv: str) -> str:
    return json.loads(machine.sh(f"{kv} status --format json"))["software"]


def upgrade_compose(switch: Switch, user: User, released: Downloads, upcoming: Downloads) -> None:
    machine = user.machine
    install_downloads(user, released)
    user.found("kv node install --secure --compose ~/kvnode-compose")
    machine.sh(f"kv set home.wet false; kv set agent.rules.house.drain '{json.dumps(RULE)}'")
    user.install("kv agent install modbus house --host meter.lan")
    configure(user, f"kv set agent.modbus.house.relay '{RELAY}'")
    machine.sh("kv agent install rules house; kv agent install series house")
    user.install("kv mqtt install --listen 0.0.0.0:1883 --cluster-users")
    machine.sh("kv user add plug; kv grant plug write 'mqtt.plug.#'; kv grant plug read 'mqtt.plug.#'")
    login = ("-h", machine.address, "-u", "plug", "-P", machine.sh("kv user token plug device --clear"))
    eventually(run, *switch.enter, "mosquitto_pub", *login, "-t", "plug/state", "-m", "ON", "-q", "1", "--retain")
    check_rule(switch, machine, "kv")
    assert version_of(machine, "kv") == LAST_RELEASE
    services = user.containers().keys()
    points = user.until(r"home.relay +(true|1)\b", "kv series query home.attic.temp", {"attic.temp": "relay"})

    install_downloads(user, upcoming)
    user.type("kv cluster upgrade")
    assert version_of(machine, "kv") == upcoming_version()
    assert user.containers().keys() == services
    assert points.count("home.relay") <= machine.sh("kv series query home.relay").count("home.relay")
    assert run(*switch.enter, "mosquitto_sub", *login, "-t", "plug/state", "-C", "1", "-W", "30") == "ON"
    check_rule(switch, machine, "kv")
    assert_healthy(user)
    machine.sh("cd ~/kvnode-compose; docker compose down")


def upgrade_house_container(switch: Switch, machine: Machine) -> None:
    (start,) = (line for line in commands_of("how-to/house") if line.startswith("docker run"))
    kv = "docker exec house kv"

    def up() -> None:
        machine.sh(start)
        until(lambda: " up: node " in machine.sh("docker logs house 2>&1"), "the house", 300)

    machine.sh("mkdir house; cat > house/house.yaml", input=json.dumps(HOUSE))
    up()
    check_rule(switch, machine, kv)
    machine.sh(f"{kv} set home.note kept")
    assert version_of(machine, kv) == LAST_RELEASE

    machine.sh(f"docker build --target house --tag kvnode-house ~/kvnode-compose/kvnode-{upcoming_version()}")
    machine.sh("docker stop house; docker rm house")
    up()
    assert version_of(machine, kv) == upcoming_version()
    assert machine.sh(f"{kv} get home.note") == "kept"
    check_rule(switch, machine, kv)
    assert machine.sh(f"{kv} plan /house").startswith("no changes")


def test_compose_and_a_house_in_one_container_are_upgraded(switch: Switch, dist: Path, tmp_path: Path) -> None:
    released = released_package(LAST_RELEASE, tmp_path / "released", "--registry", REGISTRY_HOST)
    upcoming = later_downloads(dist, upcoming_version(), tmp_path)
    switch.start(*KV, "agent", "simulate", "modbus", f"--host={DEVICES}", "--port=502")
    CACHE.mkdir(parents=True, exist_ok=True)  # no builder has run before
    machine = new_machine("attic", switch)
    add_released_images(machine, tmp_path / "released")
    upgrade_compose(switch, User(machine, []), Downloads.in_folder(released.parent), upcoming)
    upgrade_house_container(switch, machine)
