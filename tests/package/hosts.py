"""Hosts with systemd and the Debian package, in containers that can reach only each other."""

from __future__ import annotations

import json
import shutil
import sys
import zlib
from collections.abc import Callable, Iterator
from contextlib import suppress
from pathlib import Path

import pytest

from distribution.commands import ROOT, BuildError, run
from tests.package.podman import BASE, Podman, eventually
from tests.support.nodes import wait_for

NETWORK = f"house-{zlib.crc32(bytes(ROOT)):08x}"
"""Podman allocates addresses by a network's name, across all checkouts on a machine."""
ADDRESSES = {"attic": "10.77.0.11", "cellar": "10.77.0.12"}
DEVICES = "10.77.0.30"
HOUSE_ADDRESS = "10.77.0.10"
PYTHON = "/opt/kvnode/bin/python"
_PROCESSES = "/run/kvnode/*.processes.json /run/user/*/kvnode/*.processes.json"
CHIP = f"""
[Unit]
Description=a GPIO chip, which outlasts the agents as hardware does
Before=system-kvagents.slice kvhouse-attic.service kvhouse-cellar.service
[Service]
ExecStart={PYTHON} -m kvagents.gpio.simulated --port 21617
[Install]
WantedBy=multi-user.target
"""
PULSES = """
import sys, anyio
from kvagents.gpio.remote import open_remote

async def main():
    async with open_remote("127.0.0.1:21617") as chip:
        while not (await chip.lines())[0].used_by:
            await anyio.sleep(0.2)
        for level in (True, False) * int(sys.argv[1]):
            await chip.pull({0: level})

anyio.run(main)
"""
# With this interval, the counter writes its last pulses only when it stops.
HOUSE = """
agents:
  gpio: {chip: "sim:127.0.0.1:21617"}
values:
  home.pump: {kind: switch, set: true, gpio: {line: relay, mode: write}}
  home.contact: {gpio: {line: contact}}
  home.pulses: {gpio: {line: button, mode: count, interval: 3600}}
  home.wet: {kind: switch}
rules:
  drain: {in: home, while: wet, do: {pump: true}, else: {pump: false}}
"""


class Host:
    """A container with systemd, the package and a simulated chip. `shared` is its /mnt."""

    def __init__(self, podman: Podman, name: str, shared: Path, image: str = BASE, *more: str) -> None:
        self.name, self._podman = name, podman
        network = (f"--hostname={name}", f"--network={NETWORK}", f"--ip={ADDRESSES.get(name, DEVICES)}")
        # systemd needs SYS_ADMIN to set up the sandboxes of our services. The others are for the house's address.
        options = ("--detach", "--systemd=always", "--cap-add=SYS_ADMIN,NET_ADMIN,NET_RAW", f"--volume={shared}:/mnt")
        self._id = podman("run", *options, *network, *more, image, "/lib/systemd/systemd")

    def __call__(self, script: str) -> str:
        return self._podman("exec", self._id, "sh", "-ec", f"umask 077; {script}")  # the strictest in use

    def set_up(self) -> None:
        eventually(self, "systemctl is-active multi-user.target")
        self("mkdir -p /var/log/journal; journalctl --flush; dpkg -i /mnt/kvnode.deb")
        self("cp /mnt/chip.service /etc/systemd/system; systemctl enable --now chip")

    def until(self, path: str, value: str) -> None:
        eventually(self, f'found=$(kv get {path}); echo "$found"; test "$found" = {value}', timeout_s=60)

    def pulse(self, count: int) -> None:
        eventually(self, f"timeout 60 {PYTHON} /mnt/pulses.py {count}", timeout_s=30)

    def units(self) -> set[str]:
        """Return the names of our units, and check that each runs and has never failed since the boot."""
        names = self("cd /etc/systemd/system; ls kv*.service").split()
        for name in names:
            state = self(f"systemctl show --property=SubState,NRestarts,UnitFileState {name}").split()
            assert set(state) == {"SubState=running", "NRestarts=0", "UnitFileState=enabled"}, name
        return {name.removesuffix(".service") for name in names}

    def pid(self) -> int:
        """Return the process ID of its systemd, as this machine sees it."""
        return int(self._podman("inspect", "--format={{.State.Pid}}", self._id))

    def processes(self) -> dict[str, int]:
        """Return the processes of its house, by name."""
        return {name: process["pid"] for name, process in self._supervised().items()}

    def _supervised(self) -> dict[str, dict]:
        return json.loads(self(f"cat {_PROCESSES} 2>/dev/null || true"))

    def programs(self) -> set[str]:
        """Return the programs of its house, and check that one unit runs them, and none has failed since the boot."""
        assert self.units() == {f"kvhouse-{self.name}"}
        assert not any(process["restarts"] for process in self._supervised().values())
        return set(json.loads(self("cat /run/kvnode/*.lineup.json"))["programs"]) - {"node", "broker", "web", "watcher"}

    def freeze(self, name: str) -> None:
        """Stop a process of its house, wait until another runs, and print how long that took."""
        pid = self.processes()[name]
        wait = f"timeout 60 sh -c 'while test -e /proc/{pid}; do sleep 0.2; done'"
        began, ended = map(float, self(f"kill -STOP {pid}; date +%s.%N; {wait}; date +%s.%N").split())
        wait_for(lambda: self.processes()[name] not in (0, pid), "another process")
        sys.stdout.write(f"{name} ran again after {ended - began:.1f} s\n")

    def power_off(self) -> None:
        self._podman("stop", "--time=120", self._id)  # systemd's signal for an orderly shutdown
        assert self._podman("inspect", "--format={{.State.ExitCode}}", self._id) != "137", "it had to be killed"

    def pull_plug(self) -> None:
        """Kill it, and let no connection be closed first."""
        self.ip("link set eth0 down")
        self._podman("kill", self._id)
        self._podman("wait", self._id)

    def ip(self, words: str) -> None:
        run("nsenter", f"--target={self.pid()}", "--net", "ip", *words.split())

    def destroy(self) -> None:
        self._podman("rm", "--force", "--time=0", self._id)

    def boot(self, *, has_lease: bool = True) -> None:
        self._podman("start", self._id)
        if not has_lease:
            self.ip("addr flush dev eth0")
        eventually(self, "systemctl is-active multi-user.target")


@pytest.fixture
def new_host(podman: Podman, dist: Path, tmp_path: Path) -> Iterator[Callable[[str], Host]]:
    shutil.copy(next(dist.glob("*.deb")), tmp_path / "kvnode.deb")
    (tmp_path / "chip.service").write_text(CHIP)
    (tmp_path / "pulses.py").write_text(PULSES)
    (tmp_path / "house").mkdir()
    (tmp_path / "house/house.yaml").write_text(HOUSE)
    hosts: list[Host] = []

    def make(name: str, image: str = BASE, *more: str) -> Host:
        hosts.append(Host(podman, name, tmp_path, image, *more))
        hosts[-1].set_up()
        return hosts[-1]

    podman("network", "rm", "--force", NETWORK)
    podman("network", "create", "--disable-dns", "--subnet=10.77.0.0/24", NETWORK)  # its bridge is the router
    yield make
    for host in hosts:
        with suppress(BuildError):  # it is switched off
            sys.stdout.write(host("journalctl --no-pager --lines=50 --unit='kv*'") + "\n")
    podman("network", "rm", "--force", "--time=0", NETWORK)


def check_rule(sensor: Host, relay: Host) -> None:
    """The contact is wired to the pump's relay, so it shows what the chip did."""
    for value in ("true", "false"):
        sensor(f"kv set home.wet {value}")
        relay.until("home.contact", value)
        sensor.until("home.contact", value)
