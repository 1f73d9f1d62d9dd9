"""One machine in each form of installation, for test_life.py. All have the same devices and the same rule."""

from __future__ import annotations

import json
import shlex
from abc import ABC, abstractmethod
from pathlib import Path

from distribution.commands import run
from tests.docs.unrun import commands_of
from tests.package import docker_machines, hosts
from tests.package.docker_machines import NEXT_VERSION, Machine
from tests.package.hosts import Host

ADAPTER = "/dev/serial/by-id/usb-adapter"
COIL = {"register": 0, "register_type": "coil"}
DEVICES = {
    "heater": ("mqtt", {"topic": "heater/state", "command_topic": "heater/set", "fail_safe": False}),
    "valve": ("mqtt", {"topic": "valve/state", "command_topic": "valve/set"}),
    "pump": ("modbus", COIL | {"host": "pump.lan"}),
    "lamp": ("modbus", COIL | {"host": "lamp.local:503"}),
}
WATERING = {
    "in": "home",
    "when": "dry",
    "do": [{"valve": True, "pump": True}, "2 h", {"valve": False, "pump": False}],
}


class Form(ABC):
    """A machine. `lan` is the command that enters the network of its devices, which are at `devices`."""

    address: str
    router: str
    devices: str
    lan: tuple[str, ...]

    @abstractmethod
    def sh(self, script: str) -> str:
        """Run a script as the owner of the installation."""

    @abstractmethod
    def as_root(self, script: str) -> str: ...

    @abstractmethod
    def ip(self, words: str) -> None: ...

    @abstractmethod
    def install(self) -> None: ...

    @abstractmethod
    def add_serial_link(self) -> None: ...

    @abstractmethod
    def upgrade(self) -> str:
        """Upgrade as the manual says, and return the new version."""

    @abstractmethod
    def shut_down(self) -> None: ...

    @abstractmethod
    def boot(self) -> None:
        """Boot without an address and without a name server."""

    @abstractmethod
    def terminals(self) -> Path:
        """Return the node's /dev/pts."""

    def get_lease(self) -> None:
        """Like NetworkManager and dhclient, this replaces resolv.conf with a new file."""
        self.ip(f"addr replace {self.address}/24 dev eth0")
        self.ip(f"route replace default via {self.router}")
        self.as_root(f"cd /etc; umask 022; echo nameserver {self.devices} > resolv.new; mv resolv.new resolv.conf")

    def install_programs(self) -> None:
        for name, (kind, attributes) in DEVICES.items():
            entry = attributes | {"kind": "switch", "dest": f"home.{name}", "src": True}
            self.sh(f"kv set agent.{kind}.house.{name} {shlex.quote(json.dumps(entry))}")
        self.sh(f"kv set home.dry false; kv set agent.rules.house.watering {shlex.quote(json.dumps(WATERING))}")
        self.sh("kv mqtt install --listen 0.0.0.0:1883 --cluster-users")
        self.sh("for kind in mqtt modbus rules; do kv agent install $kind house; done")


class SeparateUnits(Form):
    """The Debian package, and an install command for each program. /mnt has later.deb."""

    address = hosts.ADDRESSES["attic"]
    router = "10.77.0.1"
    devices = hosts.DEVICES

    def __init__(self, host: Host, lan: tuple[str, ...]) -> None:
        self.host = host
        self.lan = lan

    def sh(self, script: str) -> str:
        return self.host(script)

    as_root = sh

    def ip(self, words: str) -> None:
        self.host.ip(words)

    def install(self) -> None:
        self.sh("kv node install --secure --yes")
        self.install_programs()

    def add_serial_link(self) -> None:
        self.sh(f"kv node install --peer serial:{ADAPTER}")

    def upgrade(self) -> str:
        self.sh("dpkg -i /mnt/later.deb; kv cluster upgrade")
        return "99.0.0"

    def uninstall(self) -> None:
        self.sh("dpkg --remove kvnode")

    def shut_down(self) -> None:
        self.sh(": > /etc/resolv.conf")
        self.host.power_off()

    def boot(self) -> None:
        self.host.boot(has_lease=False)

    def terminals(self) -> Path:
        return Path(f"/proc/{self.host.pid()}/root/dev/pts")


class House(SeparateUnits):
    """The Debian package, and kv up --install."""

    def _write_house(self, **programs: dict[str, str]) -> None:
        values = {f"home.{name}": {"kind": "switch", "set": True, kind: own} for name, (kind, own) in DEVICES.items()}
        house = {
            "hosts": {"attic": {"broker": {"listen": "0.0.0.0:1883"}, **programs}},
            "values": values | {"home.dry": {"kind": "switch"}},
            "rules": {"watering": WATERING},
        }
        self.sh(f"echo {shlex.quote(json.dumps(house))} > /mnt/house/house.yaml")

    def install(self) -> None:
        self._write_house()
        self.sh("kv up /mnt/house --install")

    def add_serial_link(self) -> None:
        self._write_house(node={"peer": f"serial:{ADAPTER}"})
        self.sh("kv apply /mnt/house --yes")

    def upgrade(self) -> str:
        self.sh("dpkg -i /mnt/later.deb")
        return "99.0.0"


class Containers(Form):
    """compose/host under Docker Engine."""

    address = docker_machines.ADDRESSES["attic"]
    router = docker_machines.ROUTER
    devices = docker_machines.DEVICES

    def __init__(self, machine: Machine, lan: tuple[str, ...]) -> None:
        self.machine = machine
        self.lan = lan

    def sh(self, script: str) -> str:
        return self.machine.sh(f"cd compose/host; {script}", input="")

    def as_root(self, script: str) -> str:
        return run(*self.machine.as_root, "sh", "-ec", script)

    def ip(self, words: str) -> None:
        run(*self.machine.network, "ip", *words.split())

    def install(self) -> None:
        self.machine.start_avahi()
        self.sh("make -C ../.. compose-kv; kv node install --secure --yes --compose .")
        self.install_programs()

    def add_serial_link(self) -> None:
        self.sh(f"kv node install --peer serial:{ADAPTER}")

    def upgrade(self) -> str:
        library_time = (
            "docker compose exec -T node sh -c 'stat -c %y /opt/kvnode/lib/*/site-packages/anyio/lowlevel.py'"
        )
        before = self.sh(library_time)
        manual = commands_of("how-to/containers")
        for line in manual[manual.index("git pull") :][:3]:
            self.machine.sh(line)
        assert self.sh(library_time) == before, "the new image has installed its libraries again"
        return NEXT_VERSION

    def shut_down(self) -> None:
        self.machine.stop_engine()
        self.machine.power_off()

    def boot(self) -> None:
        self.machine.boot(has_lease=False)
        self.machine.start_avahi()

    def terminals(self) -> Path:
        pid = self.sh("docker inspect --format '{{.State.Pid}}' kvhost-node-1")
        return self.machine.root / f"proc/{pid}/root/dev/pts"
