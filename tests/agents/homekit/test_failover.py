"""A phone finds the bridge by mDNS, and follows it from host to host. All run in network namespaces of their own."""

from __future__ import annotations

import json
import subprocess
import sys
import tempfile
import time
from contextlib import suppress
from pathlib import Path

import pytest
from aiohomekit import Controller
from aiohomekit.exceptions import HomeKitException
from aiohomekit.zeroconf import ZeroconfServiceListener
from zeroconf.asyncio import AsyncServiceBrowser, AsyncZeroconf

from kvnode.client import sync
from tests.agents.homekit.phone import Phone, pair_patiently, phone
from tests.failover.lan import ADDRESS, DEVICES, ROUTER, Host, Machine, make_switch, until

HOSTS = {"attic": "10.77.0.1", "cellar": "10.77.0.2"}
HOUSE = """\
hosts: {attic: {}, cellar: {}}
agents:
  homekit: {}
values:
  home.hall.lamp: {kind: brightness, initial: 1}
"""


@pytest.mark.proof
@pytest.mark.needs("unshare", "nsenter", "ip")
@pytest.mark.timeout(600)
@pytest.mark.parametrize("address", ["", ADDRESS], ids=["own addresses", "the house's address"])
def test_a_phone_follows_a_takeover(address: str) -> None:
    apart = ["unshare", "--net", "--pid", "--fork", "--mount-proc", "--kill-child"]
    assert subprocess.run([*apart, sys.executable, "-m", "tests.agents.homekit.test_failover", address]).returncode == 0


async def browse() -> Controller:
    mdns = AsyncZeroconf(interfaces=[DEVICES])
    AsyncServiceBrowser(mdns.zeroconf, ["_hap._tcp.local.", "_hap._udp.local."], listener=ZeroconfServiceListener())
    controller = Controller(async_zeroconf_instance=mdns)
    await controller.async_start()
    return controller


async def discovered(controller: Controller) -> list:
    return [found async for found in controller.async_discover()]


def has_set(iphone: Phone, level: int) -> bool:
    with suppress(HomeKitException):
        return not iphone.write("Lamp", BRIGHTNESS=level)
    return False


def tour(cards: Path, address: str) -> None:
    make_switch()
    Machine("router", ROUTER)
    files = {"house.yaml": HOUSE + (f"address: {address}\n" if address else "")}
    attic, cellar = hosts = [Host(name, own, cards / name, files) for name, own in HOSTS.items()]
    try:
        assert attic.up()
        attic.kv("cluster", "invite", "cellar", "--file", cards / "invitation")
        assert cellar.up("--invitation", cards / "invitation")
        with phone() as iphone:
            follow(iphone, attic, cellar, address)
    finally:
        sys.stdout.writelines(host.log for host in hosts if (host.card / "log").exists())


def follow(iphone: Phone, attic: Host, cellar: Host, address: str) -> None:
    call = iphone.portal.call
    controller = call(browse)
    until(lambda: call(discovered, controller), "the announcement")
    until(lambda: call(discovered, controller)[0].description.addresses == [address or HOSTS["attic"]], "its address")
    (bridge,) = call(discovered, controller)
    code = json.loads(attic.kv("--format", "json", "homekit", "pair"))["code"]
    keys = pair_patiently(lambda: call(call(bridge.async_start_pairing, "phone"), code)).pairing_data
    iphone.pairing = call(controller.load_pairing, "phone", keys)
    if address:  # in the other run, the host dies right after the pairing
        until(lambda: call(discovered, controller)[0].paired, "the announcement of the pairing")
    numbers = iphone.look()
    for level, (old, new) in enumerate([(attic, cellar), (cellar, attic)], 10):
        with sync.connect(new.node, patient=True) as kv:
            until(lambda: "homekit/house" in kv.get(f"@.hosts.{old.name}").value["covered"], "a standby")  # noqa: B023
            old.power_off()
            start = time.monotonic()
            until(lambda: has_set(iphone, level), "the phone's command")  # noqa: B023
            print(f"{new.name} obeys after {time.monotonic() - start:.1f} s")  # noqa: T201
            assert kv.get("home.hall.lamp").value == level
        assert iphone.pairing.connection.connected_host == (address or HOSTS[new.name])
        assert iphone.look() == numbers
        assert old.up()
    assert len(call(discovered, controller)) == 1


if __name__ == "__main__":
    with tempfile.TemporaryDirectory(prefix="kv") as folder:
        tour(Path(folder), sys.argv[1])
