"""A house gets new addresses by DHCP, first for one host and then for all: ``python -m tests.failover.new_router``."""

from __future__ import annotations

import json
import subprocess
import sys
import tempfile
import time
from pathlib import Path

from tests.failover.advice import said, until_said
from tests.failover.dhcp import DhcpServer, card_of, has_address, start_dhcpcd
from tests.failover.lan import ADDRESS, ROUTER, Host, Machine, expect_content_doctor, ip, make_switch, until
from tests.failover.tour import say, standing_of
from tests.support.releases import environment_of

OLD_NETWORK = "10.77.0"
NEW_NETWORK = "10.88.0"


class House:
    """Two hosts behind a router. `machines` has their host names."""

    def __init__(self, folder: Path, settings: dict[str, object], machines: tuple[str, str]) -> None:
        self._resolver = folder / "resolv.conf"
        self._resolver.touch()
        subprocess.run(["mount", "--bind", self._resolver, "/etc/resolv.conf"], check=True)
        self._router = DhcpServer(Machine("router", ROUTER).enter, "eth0")
        files = {"house.yaml": json.dumps(settings)}
        self.attic = Host("attic", f"{OLD_NETWORK}.1", folder / "attic", files)
        self.cellar = Host("cellar", f"{OLD_NETWORK}.2", folder / "cellar", files)
        self.hosts = [self.attic, self.cellar]
        self._addresses = dict.fromkeys(self.hosts, "")
        self._rounds = 0
        for host, machine in zip(self.hosts, machines, strict=True):
            subprocess.run([*host.enter, "hostname", machine], check=True)
            start_dhcpcd(host.enter, machine)
        self.move(OLD_NETWORK, 1, 2)

    def move(self, network: str, *numbers: int) -> None:
        """Restart the router with these leases. A host that has to move loses its cable for a moment."""
        leases = dict(zip(self.hosts, numbers, strict=True))
        addresses = {host: f"{network}.{number}" for host, number in leases.items()}
        moving = [host for host in self.hosts if addresses[host] != self._addresses[host]]
        for host in moving:
            ip(f"link set {host.name} down")
        until(lambda: not any(has_address(host.enter, self._addresses[host]) for host in moving), "the old addresses")
        self._router.serve(network, {card_of(host.enter): number for host, number in leases.items()})
        self._resolver.write_text(f"nameserver {self._router.address}\n")
        for host in moving:
            ip(f"link set {host.name} up")
        until(lambda: all(has_address(host.enter, addresses[host]) for host in moving), "the leases")
        self._addresses = addresses

    def found(self) -> None:
        assert self.attic.up("--host", "attic"), self.attic.log
        invitation = self.cellar.card / "cellar.invitation"
        self.attic.kv("cluster", "invite", "cellar", "--file", invitation)
        assert self.cellar.up("--host", "cellar", "--invitation", invitation), self.cellar.log
        self.expect_reunion("the invitation")

    def start(self) -> None:
        for host in self.hosts:
            assert host.up(), host.log

    def stop(self) -> None:
        for host in self.hosts:
            host.stop()

    def expect_reunion(self, after: str) -> None:
        began = time.monotonic()
        self._rounds += 1
        self.attic.kv("set", "home.round", self._rounds)
        until(lambda: said(self.cellar, "get", "home.round").strip() == str(self._rounds), f"a link after {after}")
        say(f"linked {time.monotonic() - began:.0f} s after {after}")
        until(self._has_one_lead, f"one lead after {after}")

    def _has_one_lead(self) -> bool:
        return {standing_of(host).lead for host in self.hosts} in ({"attic"}, {"cellar"})

    def open_errors(self) -> list[str]:
        return [error["message"] for error in json.loads(self.attic.kv("errors", "list", "--format", "json"))]


def move_one_and_then_all(house: House) -> None:
    house.move(OLD_NETWORK, 21, 2)
    house.expect_reunion("the move of one host")
    expect_content_doctor(house.hosts)
    house.move(NEW_NETWORK, 31, 32)
    house.expect_reunion("the move of all hosts")


def by_name(folder: Path) -> None:
    """Only the router's DNS helps, and the machines are not called as the hosts are."""
    hosts = {name: {"node": {"mdns": False}} for name in ("attic", "cellar")}
    house = House(folder, {"hosts": hosts, "agents": {"rules": {}}}, ("nuc", "pi4"))
    house.found()
    move_one_and_then_all(house)
    expect_content_doctor(house.hosts)
    assert "no nodes found" in said(house.attic, "node", "find")


def by_mdns(folder: Path) -> None:
    """Both boards are called raspberrypi, so no name helps. The house has an address in the old network."""
    settings = {"hosts": {"attic": {}, "cellar": {}}, "address": ADDRESS}
    house = House(folder, settings, ("raspberrypi", "raspberrypi"))
    house.found()
    move_one_and_then_all(house)

    until_said(house.attic, "errors list", "is not in the network")
    time.sleep(30)  # a standby would have added its own error by now
    (error,) = house.open_errors()
    assert f"the house's address {ADDRESS} is not in the network" in error
    for host in house.hosts:
        (complaint,) = host.complaints()
        assert error in complaint

    address = f"{NEW_NETWORK}.10"
    (house.attic.card / "house/house.yaml").write_text(json.dumps(settings | {"address": address}))
    house.attic.kv("apply", "house", "--yes")
    until(lambda: any(has_address(host.enter, address) for host in house.hosts), "the new address")
    expect_content_doctor(house.hosts)
    until_said(house.attic, "node find", "no nodes found")


def among_bridges(folder: Path) -> None:
    """Each board has more Docker networks than a node announces, or a socket can listen on."""
    settings = {"hosts": {"attic": {}, "cellar": {}}, "agents": {"rules": {}}}
    house = House(folder, settings, ("raspberrypi", "raspberrypi"))
    for host in house.hosts:
        subprocess.run([*host.enter, "hostname", "unknown-to-dns"], check=True)
        for number in range(24):  # as text, these come before the house's networks
            ip(f"link add net{number} up type bridge", host.enter)
            ip(f"addr add 10.1.{number}.1/24 dev net{number}", host.enter)
    house.found()
    house.move(NEW_NETWORK, 31, 32)
    house.expect_reunion("the move of all hosts")

    def first_address() -> str:
        return json.loads(house.attic.kv("get", "@.nodes.attic", "--format", "json"))["addresses"][0]

    until(lambda: not first_address().startswith(f"{OLD_NETWORK}."), "the announcement after the link", 10)
    assert first_address().startswith(f"{NEW_NETWORK}.31:"), first_address()


def after_an_upgrade(folder: Path, release: str) -> None:
    """An earlier release has joined the hosts, and they have split under it."""
    house = House(
        folder, {"hosts": {"attic": {}, "cellar": {}}, "agents": {"rules": {}}}, ("raspberrypi", "raspberrypi")
    )
    for host in house.hosts:
        host.release = environment_of(Path(release))
    house.found()
    house.stop()
    house.move(NEW_NETWORK, 31, 32)
    for host in house.hosts:
        host.release = {}
    house.start()
    house.expect_reunion("the upgrade")
    expect_content_doctor(house.hosts)


if __name__ == "__main__":
    make_switch()
    parts = {part.__name__: part for part in (by_name, by_mdns, among_bridges, after_an_upgrade)}
    with tempfile.TemporaryDirectory(prefix="kv-", ignore_cleanup_errors=True) as scratch:
        parts[sys.argv[1]](Path(scratch), *sys.argv[2:])
