"""docs/how-to/containers.md on two machines with a real Docker Engine each, from the first command to the last.

owserver and the MQTT clients are real programs. The other devices are simulators, outside the containers.

attic runs the Compose archive, and pulls from a registry on its loopback. shed builds from a clone. Both take ``kv``
from the clone, in place of the Debian package; test_downloads.py installs it from a release.
"""

from __future__ import annotations

import json
import os
import re
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path

import pytest

from distribution.commands import run
from distribution.dist import pack, write_pulling_compose
from distribution.images import Image
from tests.docs.unrun import commands_of
from tests.failover.lan import until
from tests.package.docker_machines import (
    DEVICES,
    NEXT_VERSION,
    REGISTRY_HOST,
    USER_ID,
    Machine,
    Switch,
    start_registry,
    template_disk,
)
from tests.package.docker_user import User, left_nothing
from tests.package.podman import eventually

NEEDED = ("unshare", "runc", "iptables", "mmdebstrap", "curl", "owserver", "mosquitto_sub", "git:checkout")
pytestmark = [pytest.mark.proof, pytest.mark.timeout(5400), pytest.mark.needs(*NEEDED, "docker-registry", "sudo")]

KV = (sys.executable, "-m", "kvnode")
RELEASES = {"main": Image(REGISTRY_HOST, "agent", "1.0.0"), "origin": Image(REGISTRY_HOST, "agent", "1.0.1")}
"""The images of the clone's two branches. Their tags need not be their versions."""
BUILDS = (
    "docker build .",
    *(
        f"git switch {branch}; docker build --target agent --tag {image.reference} .; "
        f"docker push {image.reference}; docker rmi {image.reference}"
        for branch, image in RELEASES.items()
    ),
)
OWN_SETTINGS = """\
# Eva's settings
services:
    # A bigger log.
    modbus:
        logging: {options: {max-size: "9m"}}  # for now
"""
ETS_EXPORT = '"Group name";"Address";"DatapointType"\n"Lamp";"1/0/1";"DPST-1-1"\n"Outside";"4/0/1";"DPST-9-1"\n'
RELAY = '{"register": 0, "register_type": "coil", "dest": "home.relay", "src": true}'
GRID = (
    '{"register": 2, "register_type": "input", "type": "s32", "unit": "W", "dest": "home.grid.power",'
    ' "heartbeat": 5, "stale_after": 15}'
)
CHIP = "sim:127.0.0.1:21617"
THERMOMETER = "28.000028D70000"
NUMBER = r"^-?[\d.]+$"
UNCONFIRMED_S = 45
"""Longer than a standby waits for witnesses."""


class Site:
    """Two machines, and the devices on their network."""

    def __init__(self, stack: ExitStack, folder: Path, template: Path, registry: Path) -> None:
        self.switch = Switch(stack)
        self.template = template
        self.registry = registry
        printed: list[str] = []
        self.attic = User(Machine("attic", self.switch, folder / "attic"), printed)
        self.shed = User(Machine("shed", self.switch, folder / "shed"), printed)
        self.password = ""
        for kind, port in {"knx": 3671, "modbus": 502, "wago": 59995}.items():
            self.switch.start(*KV, "agent", "simulate", kind, f"--host={DEVICES}", f"--port={port}")

    def set_up(self, user: User) -> None:
        user.machine.new_disk(self.template)
        self.boot(user)
        user.shell_state = ["cd ~/kvnode"]
        user.type("make compose-kv")
        if user is self.attic:
            self.unpack(RELEASES["main"])

    def unpack(self, image: Image) -> None:
        """Download the Compose files of a release on attic, into an empty folder, and unpack them."""
        home = self.attic.machine.home
        downloads = Path(tempfile.mkdtemp(dir=home))
        write_pulling_compose(downloads / "kvnode-compose", image)
        pack(downloads / "kvnode-compose", downloads / f"kvnode-{image.version}-compose.tar.gz", "0")
        run("chown", "--recursive", f"{USER_ID}:{USER_ID}", downloads)
        self.attic.project = home / "kvnode-compose"
        self.attic.shell_state = [f"cd ~/{downloads.name}"]
        self.attic.type("tar -xf kvnode-*-compose.tar.gz -C ~")

    def boot(self, user: User) -> None:
        user.machine.boot()
        if user is self.attic:
            start_registry(self.switch, user.machine, self.registry)
            loopback = user.machine.network
            self.switch.start("owserver", "--foreground", "-p", "127.0.0.1:4304", "--tester=28", enter=loopback)
            for kind in ("akumuli", "gpio"):
                self.switch.start(*KV, "agent", "simulate", kind, enter=loopback)

    def on_network(self, *command: str) -> str:
        return eventually(run, *self.switch.enter, *command)

    def relay_is_on(self) -> bool:
        """Ask the device itself."""
        return "true" in self.on_network(*KV, "modbus", "read", DEVICES, "0", "-t", "coil", "--format=json")

    def toggle_relay(self, user: User) -> None:
        wanted = not self.relay_is_on()
        user.until(r"\(done\)", "kv set home.relay true", {"true": str(wanted).lower()})
        assert self.relay_is_on() == wanted

    def toggle_relay_once(self, user: User) -> None:
        wanted = not self.relay_is_on()
        assert "(done)" in user.type("kv set home.relay true", {"true": str(wanted).lower()})
        assert self.relay_is_on() == wanted

    def toggle_relay_as_home_assistant(self, machine: Machine) -> None:
        login = ("-h", machine.address, "-u", "homeassistant", "-P", self.password)
        discovery = "homeassistant/device/kv_home/config"
        announced = self.on_network("mosquitto_sub", *login, "-t", discovery, "-C", "1", "-W", "9")
        (topic,) = re.findall(r'"(?:command_topic|cmd_t)": ?"([^"]*relay[^"]*)"', announced)
        wanted = not self.relay_is_on()
        self.on_network("mosquitto_pub", *login, "-t", topic, "-m", str(wanted).lower(), "-q", "1")
        until(lambda: self.relay_is_on() == wanted, "the relay")

    def switch_knx_lamp(self, user: User, value: str) -> None:
        user.until(r"\(sent\)", "kv set home.relay true", {"relay true": f"knx.lamp {value}"})
        assert value in self.on_network(
            *KV, "knx", "read", "1/1/1", "--dpt=1.001", f"--host={DEVICES}", "--format=json"
        )

    def active_and_standby(self) -> tuple[User, User]:
        status = self.attic.until("^modbus/house +running.*standby on", "kv agent status")
        is_at_attic = re.search(r"^modbus/house.*standby on\s+shed", status, re.MULTILINE)
        return (self.attic, self.shed) if is_at_attic else (self.shed, self.attic)


def put_file(user: User, name: str, data: bytes) -> None:
    file = user.machine.home / name
    file.write_bytes(data)
    os.chown(file, USER_ID, USER_ID)


def await_value(user: User, path: str, pattern: str) -> None:
    user.until(pattern, "kv get home.relay", {"home.relay": path})


def configure(user: User, line: str, own: dict[str, str] | None = None) -> None:
    for step in re.findall(r"kv agent admit \w+ \w+", user.type(line, own)):
        user.type(step)


def start_first_machine(site: Site) -> None:
    attic = site.attic
    site.set_up(attic)
    attic.found("kv node install --secure --compose ~/kvnode-compose")
    attic.install("kv agent install knx house --host knx.lan")
    assert attic.containers().keys() == {"resolver", "node", "backup", "knx"}
    attic.type("kv status")
    stranger = site.on_network("sh", "-c", f"! {' '.join(KV)} get home --node {attic.machine.address}:27590 2>&1")
    assert "secured" in stranger


def add_agents(site: Site) -> None:
    own = {"/dev/gpiochip0": CHIP, "akumuli.lan": "127.0.0.1"}
    lines = (
        "kv agent install onewire attic --server 127.0.0.1",
        "kv agent install gpio attic --chip /dev/gpiochip0 --dest home.pins",
        "kv agent install wago house --host wago.lan --dest home.wago",
        "kv agent install modbus house --host meter.lan",
        "kv agent install akumuli house --allow akumuli.lan:8282,akumuli.lan:8181",
        "kv agent install ems house",
        "kv web install --listen 0.0.0.0:27580",
        "kv hass setup",
    )
    outputs = [site.attic.install(line, own) for line in lines]
    assert re.search(r"Broker +attic\b", outputs[-1])
    (site.password,) = re.findall(r"Password +(\S+)", outputs[-1])
    assert len(site.attic.containers()) == 13


def pass_values(site: Site) -> None:
    attic = site.attic
    attic.type("kv onewire bind attic 28.67452301EF00 home.attic.temp", {"28.67452301EF00": THERMOMETER})
    await_value(attic, "home.attic.temp", NUMBER)

    put_file(attic, "house.csv", ETS_EXPORT.encode())
    attic.type("kv edit agent.knx.house dest=home.knx")
    attic.type("kv knx import house.knxproj house --src home.set", {"house.knxproj": "~/house.csv"})
    await_value(attic, "home.knx.outside", NUMBER)

    pin = """kv set agent.gpio.house.lamp '{"line": "relay", "mode": "write", "dest": "home.lamp", "src": true}'"""
    configure(attic, pin, {"house": "attic", "home.lamp": "home.pins.lamp"})
    attic.until(r"\(done\)", "kv set home.lamp true", {"home.lamp": "home.pins.lamp"})
    assert "true" in run(*attic.machine.network, *KV, "gpio", "read", CHIP, "contact", "--format=json")

    channel = '{"card": 2, "channel": 1, "mode": "write", "dest": "home.lamp", "src": true}'
    configure(attic, f"kv set agent.wago.house.lamp '{channel}'")
    attic.until(r"\(done\)", "kv set home.lamp true")
    assert "true" in site.on_network(*KV, "wago", "read", DEVICES, "2:1", "--format=json")

    assert not site.relay_is_on()
    manual = commands_of("how-to/containers")
    first = manual.index(f"kv set agent.modbus.house.relay '{RELAY}'")
    printed = attic.machine.sh("\n".join(manual[first : first + 4]))  # as one paste, so each line is sent once
    assert "(done)" in printed
    assert printed.endswith("true")
    assert site.relay_is_on()


def use_values(site: Site) -> None:
    attic = site.attic
    server = """kv set agent.akumuli.house '{"host": "127.0.0.1:27597", "url": "http://127.0.0.1:27598"}'"""
    configure(attic, server, {"27597": "8282", "27598": "8181"})
    configure(attic, """kv set agent.akumuli.house.home '{"pattern": "home.#"}'""")
    configure(attic, f"kv set agent.modbus.house.relay '{RELAY}'", {RELAY: GRID, "house.relay": "house.grid"})
    attic.until(r"home.grid.power +\d", "kv series query home.attic.temp", {"attic.temp": "grid.power"})

    configure(attic, """kv set agent.ems.house '{"dest": "home.energy", "buy": 0.32, "sell": 0.08}'""")
    configure(attic, """kv set agent.ems.house.grid '{"type": "grid", "at": "home.grid", "max_current": 35}'""")
    await_value(attic, "home.energy.why", r"\b1[2-7]\d\d\b")  # the power that the meter measures


def serve_clients(site: Site) -> None:
    attic = site.attic
    attic.type("kv hass on 'home.#'")
    attic.type("kv hass expose home.attic.lamp --kind light", {"attic.lamp": "relay"})
    site.toggle_relay_as_home_assistant(attic.machine)
    page = site.on_network("curl", "--noproxy", "*", "--insecure", f"https://{attic.machine.address}:27580/")
    assert "<html" in page
    assert_healthy(attic)
    sys.stdout.write(f"memory of attic: {attic.machine.memory_mb():.0f} MB\n")


def log_in_a_plug(site: Site) -> None:
    attic = site.attic
    attic.type("kv user add plug")
    attic.type("kv grant plug write 'mqtt.plug.#'")
    attic.type("kv grant plug read 'mqtt.plug.#'")
    token = attic.machine.sh("kv user token plug device --clear")
    plug = ("-h", attic.machine.address, "-u", "plug", "-P", token)
    controller = ("-h", attic.machine.address, "-u", "homeassistant", "-P", site.password)
    for sender, receiver, topic in ((controller, plug, "plug/set"), (plug, controller, "plug/state")):
        site.on_network("mosquitto_pub", *sender, "-t", topic, "-m", "ON", "-q", "1", "--retain")
        assert site.on_network("mosquitto_sub", *receiver, "-t", topic, "-C", "1", "-W", "9") == "ON"


def use_sudo(site: Site) -> None:
    machine = site.attic.machine
    machine.allow_sudo()
    assert "needs a login" not in machine.sh("sudo kv doctor || true")
    for line in ("status", "user add eva", "set home.hello 2", "get home.hello", "backup ~/by-sudo.tar"):
        machine.sh(f"sudo kv {line}")
    machine.sh("sudo kv agent install rules house")
    assert "rules" in site.attic.containers()
    machine.sh("sudo --preserve-env kv agent uninstall rules house")
    machine.sh("sudo kv node install --compose ~/kvnode-compose")
    assert machine.sh("find ~ -user root") == ""


def pass_a_device(site: Site) -> None:
    """The built-in port is a copy of /dev/zero, which only its group may open."""
    attic = site.attic
    override = attic.project / "compose.override.yml"
    put_file(attic, "kvnode-compose/compose.override.yml", OWN_SETTINGS.encode())
    run(*attic.machine.as_root, "sh", "-ec", "mknod -m 660 /dev/ttyAMA0 c 1 5; chgrp 77 /dev/ttyAMA0")
    before = attic.containers()
    attic.machine.sh("kv agent install modbus cellar --port /dev/ttyAMA0")
    attic.machine.sh("docker exec kvhost-modbus-cellar-1 head -c 1 /dev/ttyAMA0; kv agent uninstall modbus cellar")
    assert attic.containers() == before
    assert set(OWN_SETTINGS.splitlines()) < set(override.read_text().splitlines())


def interrupt_and_repeat(site: Site) -> None:
    attic = site.attic
    up = "cd ~/kvnode-compose; docker compose up --detach --wait"
    attic.machine.sh(up)  # Compose 2.26 replaces the agents that are older than the broker
    line = "kv agent install modbus house --host meter.lan"
    installing = attic.start(line)
    installing.expect("(restarting modbus)")
    installing.answer("\x03")
    assert "in the background" in installing.finish(may_fail=True)
    site.toggle_relay(attic)
    attic.install(line)
    before = attic.containers()
    attic.install("kv node install --secure --compose ~/kvnode-compose")
    attic.machine.sh(up)
    assert attic.containers() == before
    assert "Password  unchanged" in attic.install("kv hass setup")
    assert attic.containers().keys() == before.keys()


def fail_to_start(site: Site) -> None:
    attic = site.attic
    line = "kv web install --listen 0.0.0.0:27580"
    said = attic.type(line, {"27580": "1883"}, may_fail=True)
    assert "in use" in said
    assert "web is not healthy; see docker compose logs web" in said
    attic.install(line)
    assert "web" in attic.containers()


def replace_and_kill_a_container(site: Site) -> None:
    attic = site.attic
    up = "docker compose up --detach --wait"
    for line in (
        f"{up} --force-recreate --no-deps modbus",
        f"docker compose kill modbus; {up}",
        f"{up} --force-recreate",
    ):
        attic.machine.sh(f"cd ~/kvnode-compose; {line}")
        site.toggle_relay_once(attic)
        assert "standby" not in attic.machine.sh("docker logs kvhost-modbus-1 2>&1")


def assert_healthy(user: User) -> None:
    """The clock is that of the machine that runs the test."""
    user.until(r"\A(?![\s\S]*^(error|warning(?!  clock)|kv:))", "kv doctor")


def add_second_machine(site: Site) -> None:
    attic, shed = site.attic, site.shed
    site.set_up(shed)
    inviting = attic.start("kv cluster invite shed")
    shed.install(inviting.expect(r"on shed:  (.* --compose ~/kvnode-compose)\n"), {"~/kvnode-compose": "compose/host"})
    inviting.finish()
    for line, own in (
        ("kv agent install modbus house", {}),
        ("kv agent install modbus house", {"modbus": "hass"}),
        ("kv agent install knx house --host knx.lan", {"house": "garden"}),
        ("kv mqtt install --listen 0.0.0.0:1883 --cluster-users", {}),
    ):
        installing = shed.start(line, own)
        attic.type(installing.expect(r"run: (.*)\n"))
        left_nothing(installing.finish())
    assert shed.containers().keys() == {"resolver", "node", "backup", "modbus", "hass", "knx-garden", "broker"}
    attic.until("^knx/garden +running", "kv agent status")
    assert site.active_and_standby() == (attic, shed)


def pull_the_standbys_cable(site: Site) -> None:
    active, standby = site.active_and_standby()
    standby.machine.plug(is_in=False)
    end = time.monotonic() + UNCONFIRMED_S
    site.toggle_relay(active)
    while True:
        is_last_look = time.monotonic() > end
        status = standby.type("kv get home.relay", {"home.relay": "@.status.agent.hass.house"})
        assert re.findall(r'host"?: "?(\w+)', status) == [active.machine.name]
        if is_last_look:
            break
    standby.machine.plug(is_in=True)
    site.toggle_relay(standby)


def kill_first_machine(site: Site) -> None:
    site.attic.machine.power_off()
    site.toggle_relay(site.shed)
    site.toggle_relay_as_home_assistant(site.shed.machine)
    two_days_ago = time.time() - 2 * 86400
    os.utime(site.attic.machine.home / "kvdata/kvnode/attic/key.pem", (two_days_ago, two_days_ago))  # a night passes
    site.boot(site.attic)
    site.toggle_relay(site.attic)


def restart_an_engine(site: Site) -> None:
    active, standby = site.active_and_standby()
    active.machine.stop_engine()
    site.toggle_relay(standby)
    active.machine.start_engine()
    site.toggle_relay(active)
    # Docker checks each container only every ten seconds.
    until(lambda: not active.machine.sh("docker ps --quiet --filter health=starting").strip(), "Docker's checks")


def lose_a_disk(site: Site) -> None:
    attic, shed = site.attic, site.shed
    services = attic.containers().keys()
    attic.type("kv backup ~/attic.tar")
    assert (attic.machine.home / "attic.tar").stat().st_mode & 0o777 == 0o600
    attic.until("the last good backup of attic", "kv doctor")
    backup = max(attic.machine.home.glob("kvdata/kvbackups/attic-*.tar")).read_bytes()
    attic.machine.power_off()
    site.toggle_relay(shed)

    shed.machine.plug(is_in=False)  # so that all comes from the backup
    site.set_up(attic)
    put_file(attic, "attic.tar", backup)
    attic.install("kv restore ~/attic.tar --compose ~/kvnode-compose")
    assert attic.containers().keys() >= services
    attic.type("kv agent admit modbus house")
    site.toggle_relay(attic)
    shed.machine.plug(is_in=True)
    site.toggle_relay(shed)


def upgrade(site: Site) -> None:
    attic, shed = site.attic, site.shed
    for user in (shed, attic):
        assert user.machine.sh("git status --porcelain") == ""
        user.shell_state = ["cd ~/kvnode"]
        user.type("git pull")
        user.type("make compose-kv")
    site.unpack(RELEASES["origin"])
    fail_to_pull(site)
    for user, other in ((shed, attic), (attic, shed)):
        upgrading = user.type("kv cluster upgrade")
        assert re.search(rf"{re.escape(NEXT_VERSION)} +restarted", upgrading)
        assert re.search(f"{other.machine.name} .*linked", user.type("kv status"))
        upgraded = user.containers()
        assert "current" in user.type("kv cluster upgrade").splitlines()[-1]
        assert user.containers() == upgraded
        assert len(list(user.machine.home.glob("kvdata/kvbackups/*-before-upgrade-*.tar"))) >= 1
        if user is shed:
            go_back_and_forth(user, upgrading)
    site.toggle_relay_as_home_assistant(attic.machine)
    attic.until(r"\(done\)", "kv set home.lamp true", {"true": "false"})


def fail_to_pull(site: Site) -> None:
    attic = site.attic
    before = attic.containers()
    rule = ("OUTPUT", "-p", "tcp", "--dport", REGISTRY_HOST.partition(":")[2], "-j", "REJECT")
    run(*attic.machine.network, "iptables", "-A", *rule)
    assert "cannot be pulled; nothing was stopped" in attic.type("kv cluster upgrade", may_fail=True)
    run(*attic.machine.network, "iptables", "-D", *rule)
    assert attic.containers() == before


def go_back_and_forth(user: User, upgrading: str) -> None:
    (setting,) = re.findall(r"to go back, set (KV_IMAGE=\S+)", upgrading)
    user.edit_settings("^KV_IMAGE=.*", setting)
    user.type("kv cluster upgrade --force")
    assert NEXT_VERSION not in json.loads(user.machine.sh("kv status --format json"))["software"]
    user.edit_settings("^KV_IMAGE=.*", "KV_IMAGE=")
    assert re.search(rf"{re.escape(NEXT_VERSION)} +restarted", user.type("kv cluster upgrade"))


def do_without_docker(site: Site) -> None:
    shed = site.shed
    socket = shed.machine.root / "run/engine.sock"
    socket.chmod(0o600)
    said = shed.machine.sh("kv agent uninstall knx garden; kv agent install knx garden", input="")
    socket.chmod(0o660)
    assert said.count("next: get access to Docker") == 2
    for line in re.findall(r"next: (docker compose .*) \(in (.*)\)", said):
        shed.machine.sh("cd {1}; {0}".format(*line))
    assert "knx-garden" in shed.containers()


def remove(site: Site) -> None:
    site.attic.install("kv agent uninstall wago house")
    assert "wago" not in site.attic.containers()
    assert "wago" not in (site.attic.project / ".env").read_text()
    site.attic.until("^wago/house +stopped", "kv agent status")
    site.shed.machine.sh("kv node uninstall shed")
    assert site.shed.containers() == {}
    for user in (site.attic, site.shed):
        user.type("cd ~/kvnode-compose", {"kvnode-compose": str(user.project.relative_to(user.machine.home))})
        user.type("docker compose logs modbus")
        user.type("docker compose --profile '*' down --volumes --rmi all")
        user.type("rm ~/.config/kvnode/containers.env")
        user.type("rm -r ~/kvdata")
        assert user.machine.sh("docker ps --all --quiet; docker volume ls --quiet") == ""


STEPS = (
    start_first_machine,
    add_agents,
    pass_values,
    use_values,
    serve_clients,
    log_in_a_plug,
    use_sudo,
    pass_a_device,
    interrupt_and_repeat,
    fail_to_start,
    replace_and_kill_a_container,
    add_second_machine,
    pull_the_standbys_cable,
    kill_first_machine,
    restart_an_engine,
    lose_a_disk,
    upgrade,
    do_without_docker,
    remove,
)


@pytest.fixture(scope="module")
def registry(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return tmp_path_factory.mktemp("registry")


@pytest.fixture(scope="module")
def template(registry: Path) -> Path:
    with ExitStack() as stack:
        return template_disk(Switch(stack), *BUILDS, registry=registry)


@pytest.fixture
def site(template: Path, registry: Path) -> Iterator[Site]:
    with ExitStack() as stack:
        disks = Path(tempfile.mkdtemp(prefix="disks-", dir=template.parent))  # links need the same file system
        stack.callback(run, "rm", "--recursive", disks)
        yield Site(stack, disks, template, registry)


def test_two_machines_live_through_their_faults(site: Site) -> None:
    for step in STEPS:
        step(site)


def test_the_demo_gets_real_devices_is_restored_and_becomes_a_machine(site: Site) -> None:
    attic = site.attic
    attic.machine.new_disk(site.template)
    site.boot(attic)
    attic.shell_state.append("export COMPOSE_PROFILES=knx,mqtt,onewire-local")
    manual = commands_of("how-to/try-containers")

    def type_lines(*starts: str) -> str:
        lines = [line for line in manual if line.startswith(starts)]
        assert len(lines) >= len(starts)
        return "".join(attic.type(line, {"knx.lan": DEVICES, "knxproj": "csv"}) for line in lines)

    type_lines("docker compose --profile '*' config", "docker compose up --build")
    attic.machine.sh("mkdir ~/ets; cat > ~/ets/house.csv", input=ETS_EXPORT.replace("Outside", "Garden"))
    type_lines("alias kv=")
    await_value(attic, "home.knx.outside", NUMBER)
    type_lines("kv delete", "kv edit", "kv knx import")
    await_value(attic, "home.knx.garden", NUMBER)
    attic.until(r"^home\.onewire\..* fresh", "kv agent status", {"status": "status --values"})
    assert "MqttHost 127.0.0.1;" in attic.machine.sh("docker compose run --rm admin mqtt login tasmota")
    diagnosis = attic.machine.sh("docker compose exec attic kv doctor || true")
    assert diagnosis
    assert not re.search("needs a login|without authentication", diagnosis)

    attic.type("kv set home.relay true", {"relay": "kept"})
    type_lines("(umask 077;")
    attic.machine.sh("docker compose --profile '*' down --volumes")
    attic.follow(type_lines("docker compose run --rm -T admin restore"))
    assert attic.machine.sh("docker compose exec garage kv wait home.kept --timeout 200") == "true"
    type_lines("docker compose run --rm admin grant")

    upgrading = commands_of("how-to/upgrade")
    for line in upgrading[upgrading.index("git pull") :]:
        attic.type(line)
    assert NEXT_VERSION in attic.type("kv status")
    site.switch_knx_lamp(attic, "true")
    move_on_from_the_demo(site)


def move_on_from_the_demo(site: Site) -> None:
    attic = site.attic
    attic.shell_state = ["cd ~/kvnode"]
    moving = commands_of("how-to/containers")
    for line in moving[
        moving.index("docker compose --profile '*' down") - 1 : moving.index("kv node retire garage") + 1
    ]:
        attic.type(line)
    await_value(attic, "home.kept", "^true")
    attic.install("kv agent install knx house --host knx.lan")
    site.switch_knx_lamp(attic, "false")


def test_an_unplugged_standby_with_published_ports_stays_a_standby(site: Site) -> None:
    attic, shed = site.attic.machine, site.shed.machine

    def active_host(machine: Machine) -> str:
        return machine.sh("docker exec node kv wait @.status.agent.hass.house --timeout 200 | grep -o 'at-[a-z]*'")

    for machine, other in ((attic, shed), (shed, attic)):
        machine.new_disk(site.template)
        machine.boot()
        node = f"node run --name {machine.name} --peer {other.address}:27590 --insecure"
        agent = "agent run hass house --node 172.17.0.2:27590"
        machine.sh("docker build --tag node .; docker build --target agent --tag agent .")
        machine.sh(f"docker run --detach --name node --publish 27590:27590 node {node}")
        machine.sh(f"docker run --detach --hostname at-{machine.name} agent {agent}")
        assert active_host(machine) == "at-attic"
    until(lambda: "172.17.0.1" in shed.sh("docker exec node kv dump @.hosts.shed"), "the witness", 400)
    shed.plug(is_in=False)
    end = time.monotonic() + UNCONFIRMED_S
    while time.monotonic() < end:
        assert active_host(shed) == "at-attic"
    shed.plug(is_in=True)
    attic.power_off()
    until(lambda: active_host(shed) == "at-shed", "the takeover", 200)
