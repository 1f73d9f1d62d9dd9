"""Two machines with a real Docker Engine each get new addresses by DHCP. Both are called raspberrypi."""

from __future__ import annotations

import sys
import time
from contextlib import ExitStack
from pathlib import Path

import pytest

from distribution.commands import run
from tests.failover.dhcp import DhcpServer, card_of, has_address, start_dhcpcd
from tests.failover.lan import until
from tests.package.docker_machines import Machine, Switch, template_disk
from tests.package.docker_user import User
from tests.package.test_machines import NUMBER, THERMOMETER, assert_healthy, await_value

NEEDED = ("unshare", "runc", "iptables", "mmdebstrap", "dhcpcd", "dnsmasq", "owserver", "git:checkout")
pytestmark = [pytest.mark.proof, pytest.mark.timeout(3600), pytest.mark.needs(*NEEDED)]


class Site:
    """The machines attic and shed, each with an owserver on its loopback interface."""

    def __init__(self, stack: ExitStack, folder: Path) -> None:
        self._switch = Switch(stack)
        template = template_disk(self._switch, "docker build --target agent .")
        self._router = DhcpServer(self._switch.enter, "switch")
        stack.callback(self._router.stop)
        printed: list[str] = []
        self.users = [User(Machine(name, self._switch, folder / name), printed) for name in ("attic", "shed")]
        self._addresses = dict.fromkeys(self.users, "")
        self._rounds = 0
        for user in self.users:
            machine = user.machine
            machine.new_disk(template)
            machine.boot(has_lease=False)
            run(*machine.as_root, "hostname", "raspberrypi")
            client = start_dhcpcd(machine.as_root, "raspberrypi")
            stack.callback(client.wait)
            stack.callback(machine.power_off)
            self._switch.start("owserver", "--foreground", "-p", "127.0.0.1:4304", "--tester=28", enter=machine.network)

    def move(self, network: str, *numbers: int) -> None:
        """Restart the router with these leases. A machine that has to move loses its cable for a moment."""
        leases = dict(zip(self.users, numbers, strict=True))
        addresses = {user: f"{network}.{number}" for user, number in leases.items()}
        moving = [user for user in self.users if addresses[user] != self._addresses[user]]
        for user in moving:
            self._switch.ip(f"link set {user.machine.name} down")
        until(lambda: not any(has_address(user.machine.network, self._addresses[user]) for user in moving), "no lease")
        self._router.serve(network, {card_of(user.machine.network): number for user, number in leases.items()})
        for user in moving:
            (user.machine.root / "etc/resolv.conf").write_text(f"nameserver {self._router.address}\n")
            self._switch.ip(f"link set {user.machine.name} up")
        until(lambda: all(has_address(user.machine.network, addresses[user]) for user in moving), "the leases")
        self._addresses = addresses

    def expect_reunion(self, after: str) -> None:
        attic, shed = self.users
        began = time.monotonic()
        self._rounds += 1
        attic.type("kv set home.relay true", {"relay true": f"round {self._rounds}"})
        await_value(shed, "home.round", f"^{self._rounds}$")
        sys.stdout.write(f"linked {time.monotonic() - began:.0f} s after {after}\n")
        for user in self.users:
            assert_healthy(user)


def join(attic: User, shed: User) -> None:
    for user in (attic, shed):
        user.type("make compose-kv")
    attic.found("kv node install --secure --compose compose/host")
    inviting = attic.start("kv cluster invite shed")
    shed.install(inviting.expect(r"on shed:  (.*)\n"))
    inviting.finish()


def read_each_machines_own_bus(attic: User, shed: User) -> None:
    install = "kv agent install onewire attic --server 127.0.0.1"
    attic.install(install)
    installing = shed.start(install, {"attic": "shed"})
    attic.type(installing.expect(r"run: (.*)\n"))
    installing.finish()
    for name in ("attic", "shed"):
        attic.type(
            "kv onewire bind attic 28.67452301EF00 home.attic.temp", {"28.67452301EF00": THERMOMETER, "attic": name}
        )
        await_value(attic, f"home.{name}.temp", NUMBER)


def test_one_machine_moves_and_then_all(tmp_path: Path) -> None:
    with ExitStack() as stack:
        site = Site(stack, tmp_path)
        site.move("10.79.0", 1, 2)
        join(*site.users)
        read_each_machines_own_bus(*site.users)
        site.expect_reunion("the invitation")
        site.move("10.79.0", 21, 2)
        site.expect_reunion("the move of one machine")
        site.move("10.80.0", 31, 32)
        site.expect_reunion("the move of all machines")
