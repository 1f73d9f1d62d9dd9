"""The life of a machine, in each form of installation: a shutdown, a late lease, a missing adapter, and an upgrade.

It is judged at the devices. systemd, Docker Engine, dnsmasq and Avahi are real. The adapter is a pseudo-terminal.
"""

from __future__ import annotations

import fcntl
import os
import re
import select
import shlex
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from contextlib import ExitStack, suppress
from pathlib import Path

import pytest

from distribution.commands import ROOT, BuildError, run
from kvnode.service.local_servers import DOCKER
from tests.docs.test_files import PAGES, blocks
from tests.package import hosts, podman, test_machines
from tests.package.docker_machines import Machine, Switch, template_disk
from tests.package.life_devices import PLUGS
from tests.package.life_forms import ADAPTER, Containers, Form, House, SeparateUnits
from tests.package.podman import BASE, image_with
from tests.package.test_deb import later_package

pytestmark = [pytest.mark.proof, pytest.mark.timeout(3600), pytest.mark.needs("dnsmasq")]

KV = (sys.executable, "-m", "kvnode")
PORTS = {"pump": 502, "lamp": 503}
PATIENCE_S = 120
TIOCGPTN = 0x80045430
TIOCSPTLCK = 0x40045431


class Life:
    """A machine and its devices. It goes on after a fault, so that one run shows all of them."""

    def __init__(self, form: Form, stack: ExitStack, folder: Path) -> None:
        self.form = form
        self.folder = folder
        self.faults: list[str] = []
        self.step = ""
        dns = (
            "--keep-in-foreground",
            "--conf-file=/dev/null",
            "--pid-file",
            "--no-resolv",
            "--no-hosts",
            "--local=/#/",
        )
        for command in (
            ("dnsmasq", *dns, f"--host-record=pump.lan,{form.devices}"),
            (sys.executable, "-m", "tests.package.life_devices", folder, form.devices, form.address),
            *((*KV, "agent", "simulate", "modbus", f"--host={form.devices}", f"--port={p}") for p in PORTS.values()),
        ):
            device = stack.enter_context(subprocess.Popen([*form.lan, *command], cwd=ROOT, stdout=subprocess.DEVNULL))
            stack.callback(device.kill)

    def state_of(self, device: str) -> str:
        if device in PLUGS:
            return (self.folder / device).read_text()
        place = f"{self.form.devices}:{PORTS[device]}"
        reading = run(*self.form.lan, *KV, "modbus", "read", place, "0", "-t", "coil", "--format=json")
        return "true" if "true" in reading else "false"

    def expect(self, what: str, condition: Callable[[], object], patience_s: float = PATIENCE_S) -> None:
        deadline = time.monotonic() + patience_s
        while time.monotonic() < deadline:
            with suppress(BuildError, AssertionError):
                if condition():
                    return
            time.sleep(1)
        self.faults.append(f"{self.step}: expected {what}")
        sys.stdout.write(f"{self.faults[-1]}\n")

    def obeys(self, device: str) -> bool:
        for value in ("false", "true"):
            self.form.sh(f"kv set home.{device} {value}")
            if self.state_of(device) != value:
                return False
        return True

    def starts_watering(self) -> bool:
        self.form.sh("kv set home.dry false; kv set home.dry true; kv wait home.pump --equals true --timeout 10")
        return self.state_of("valve") == self.state_of("pump") == "true"

    def runs_only(self, version: str) -> bool:
        status = self.form.sh("kv status")
        return version in status and not re.search("is installed|runs version", status)

    def switch_all_on(self) -> None:
        self.expect("the heater to obey", lambda: self.obeys("heater"))
        self.expect("lamp.local to obey", lambda: self.obeys("lamp"))
        self.expect("the rule to open the valve, and start pump.lan", self.starts_watering)

    def install(self) -> None:
        self.form.get_lease()
        self.form.install()
        self.form.sh("kv user add plugs; kv grant plugs read 'mqtt.#'; kv grant plugs write 'mqtt.#'")
        (self.folder / "token").write_text(self.form.sh("kv user token plugs mqtt --clear 2>/dev/null"))
        self.switch_all_on()

    def shut_down(self) -> None:
        self.form.shut_down()
        self.expect_all_off()

    def expect_all_off(self) -> None:
        for device in ("heater", "valve", "pump"):
            self.expect(f"the {device} to be off", lambda name=device: self.state_of(name) == "false", 5)

    def boot_before_the_lease(self) -> None:
        self.form.boot()
        self.expect("an error about pump.lan", lambda: "pump.lan" in self.form.sh("kv errors || true"))
        self.form.get_lease()
        self.switch_all_on()

    def upgrade(self) -> None:
        commands = self.folder / "commands"
        commands.write_text("")
        version = self.form.upgrade()
        self.expect("the new version", lambda: self.runs_only(version))
        for plug in (*PLUGS, "pump"):
            self.expect(f"the {plug} to be off meanwhile", lambda name=plug: f"{name} false" in commands.read_text(), 5)
        self.switch_all_on()

    def boot_without_the_adapter(self) -> None:
        self.form.add_serial_link()
        self.form.shut_down()
        self.form.boot()
        self.form.get_lease()
        self.switch_all_on()
        terminals = self.form.terminals()
        with open(os.open(terminals / "ptmx", os.O_RDWR | os.O_NOCTTY), "rb", buffering=0) as line:
            fcntl.ioctl(line, TIOCSPTLCK, bytes(4))
            number = int.from_bytes(fcntl.ioctl(line, TIOCGPTN, bytes(4)), sys.byteorder)
            (terminals / str(number)).chmod(0o666)
            self.form.as_root(f"umask 022; mkdir -p {Path(ADAPTER).parent}; ln -s /dev/pts/{number} {ADAPTER}")
            self.expect("the node to use the adapter", lambda: select.select([line], [], [], 1)[0] and line.read(1))

    def live(self) -> None:
        for step in (
            self.install,
            self.shut_down,
            self.boot_before_the_lease,
            self.upgrade,
            self.boot_without_the_adapter,
        ):
            self.step = step.__name__
            sys.stdout.write(f"{time.strftime('%X')} {self.step}\n")
            step()
        assert self.faults == []


@pytest.fixture(scope="module")
def later(dist: Path) -> Path:
    return later_package(dist)


@pytest.mark.needs(*podman.NEEDED)
@pytest.mark.parametrize("form", [SeparateUnits, House])
def test_a_machine_with_systemd(form, podman, new_host, later: Path, tmp_path: Path) -> None:
    shutil.copy(later, tmp_path / "later.deb")
    lan = podman("run", "--detach", f"--network={hosts.NETWORK}", f"--ip={hosts.DEVICES}", BASE, "sleep", "infinity")
    enter = ("nsenter", f"--target={podman('inspect', '--format={{.State.Pid}}', lan)}", "--net")
    host = new_host("attic", image_with(podman, tmp_path, "avahi-daemon", "dbus", "libnss-mdns"), "--dns=none")
    with ExitStack() as stack:
        life = Life(form(host, enter), stack, tmp_path)
        life.live()
        life.step = "uninstall"
        life.form.uninstall()
        life.expect_all_off()
        assert life.faults == []


@pytest.mark.needs(*test_machines.NEEDED)
def test_a_machine_with_containers(tmp_path: Path) -> None:
    with ExitStack() as stack:
        template = template_disk(Switch(stack), "docker build --target agent .")
    with ExitStack() as stack:
        disk = Path(tempfile.mkdtemp(prefix="disk-", dir=template.parent))  # links need the same file system
        stack.callback(run, "rm", "--recursive", disk)
        switch = Switch(stack)
        machine = Machine("attic", switch, disk)
        machine.new_disk(template)
        machine.boot()
        form = Containers(machine, switch.enter)
        life = Life(form, stack, tmp_path)
        life.live()
        check_the_service_admin(form)
        run_the_pages(form)
        check_the_last_call(life)


def check_the_last_call(life: Life) -> None:
    """The stop guard's command switches all off, and Docker starts no agent again."""
    started = "docker compose ps --quiet | xargs docker inspect --format '{{.State.StartedAt}}'"
    life.switch_all_on()
    before = life.form.sh(started)
    life.form.sh(shlex.join([*DOCKER.python, "-m", "kvnode.service.stop_order"]))
    life.expect_all_off()
    assert life.faults == []
    assert life.form.sh(started) == before


def check_the_service_admin(form: Containers) -> None:
    admin = "docker compose run --rm -T admin"
    for command in ("backup", "get home.text --file", "doctor --bundle", "cluster invite shed --file"):
        for folder in ("/tmp", "/dev/shm"):
            form.sh(f"kv set home.text hello; ! {admin} {command} {folder}/lost.tar.gz")
    assert "would vanish" in form.sh(f"! {admin} backup /tmp/attic.tar 2>&1")
    form.sh(f"{admin} backup attic.tar; tar tf ~/kvdata/attic.tar; {admin} backup - | tar t")


def run_the_pages(form: Containers) -> None:
    """Run the pages on scripts and on Python at a terminal, and with the environment that cron gives its jobs."""
    commands = re.findall(r"(?m)^\$ (.*)", PAGES["docs/how-to/scripts.md"])
    examples = "\n".join(blocks(PAGES["docs/how-to/python.md"], "python"))
    (form.machine.home / "page.py").write_text(examples)
    lines = ["cd $(mktemp -d -p ~)", *commands, "~/kvnode/.venv/bin/python ~/page.py", "echo finished"]
    (form.machine.home / "pages.sh").write_text("\n".join(lines))
    assert "finished" in form.sh("script --quiet --return --command 'sh -e ~/pages.sh' /dev/null")
    assert "finished" in form.sh("env -i HOME=$HOME PATH=/usr/local/bin:/usr/bin:/bin setsid --wait sh -e ~/pages.sh")
