"""The house never takes or removes an address that a machine has. The test runs this file in a network of its own."""

from __future__ import annotations

import subprocess
import sys
import tempfile
from ipaddress import IPv4Address
from pathlib import Path

import pytest

from kvhouse.address.interface import Interface
from tests.failover.advice import is_served, said
from tests.failover.lan import ADDRESS, DEVICES, ROUTER, Host, Machine, ip, make_switch, until
from tests.failover.test_real_hosts import run_apart


@pytest.mark.slow
@pytest.mark.timeout(300)
@pytest.mark.needs("unshare", "nsenter", "ip")
@pytest.mark.parametrize("part", ["kernel", "commands"])
def test_an_address_that_is_taken_is_left_alone(part: str, capfd) -> None:
    run_apart(capfd, __name__, part)


def addresses() -> str:
    return subprocess.run(["ip", "-4", "-oneline", "address"], capture_output=True, text=True, check=True).stdout


def kernel(_: Path) -> None:
    ip("addr add 10.77.0.101/32 dev switch")
    ip("addr add 10.77.0.102/32 dev lo")
    before = addresses()
    for own in (DEVICES, "10.77.0.101", "10.77.0.102"):
        interface = Interface(IPv4Address(own))
        for call in (interface.renew, interface.remove):
            with pytest.raises(OSError, match="this host's own"):
                call()
    free = Interface(IPv4Address(ADDRESS))
    free.renew()
    free.renew()
    assert f"{ADDRESS}/32" in addresses()
    free.remove()
    assert addresses() == before


def commands(folder: Path) -> None:
    Machine("router", ROUTER)
    attic = Host("attic", ADDRESS, folder, {"house.yaml": f"hosts: {{attic: {{}}}}\naddress: {ADDRESS}\n"})
    assert not attic.up()
    assert f"attic has {ADDRESS} already" in attic.log

    def write(line: str) -> None:
        (attic.card / "house/house.yaml").write_text(f"hosts: {{attic: {{}}}}\n{line}\n")

    write("")
    assert attic.up(), attic.log
    for taken, owner in ((ADDRESS, "attic"), (DEVICES, "the device 02:00:00:00:00:64")):
        write(f"address: {taken}")
        assert f"{owner} has {taken} already" in said(attic, "apply", "house", "--yes")
    ip("-4 addr flush dev eth0", attic.enter)
    ip("addr add 10.77.0.1/24 dev eth0", attic.enter)
    write(f"address: {ADDRESS}")
    attic.kv("apply", "house", "--yes")
    until(is_served, "the broker at the host's former address")
    attic.kv("plan", "house")
    attic.kill()


if __name__ == "__main__":
    make_switch()
    with tempfile.TemporaryDirectory(prefix="kv-") as scratch:
        {"kernel": kernel, "commands": commands}[sys.argv[1]](Path(scratch))
