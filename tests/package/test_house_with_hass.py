"""The real Home Assistant, on a machine of its own, with a house under ``kv up --install`` as its broker."""

from __future__ import annotations

import re
import subprocess
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

from tests.agents.hass.proof.install import RELEASES, install
from tests.agents.hass.proof.network import network_of
from tests.agents.hass.proof.server import HomeAssistant
from tests.package.hosts import HOUSE_ADDRESS, NETWORK, Host
from tests.package.podman import BASE, PROOF, Podman, eventually

pytestmark = PROOF

RELEASE = RELEASES["2027.1"]


@contextmanager
def on_another_machine(podman: Podman) -> Iterator[None]:
    machine = podman("run", "--detach", f"--network={NETWORK}", "--ip=10.77.0.20", BASE, "sleep", "infinity")
    with network_of(int(podman("inspect", "--format={{.State.Pid}}", machine))):
        subprocess.run(["ip", "route", "add", "224.0.0.0/4", "dev", "eth0"], check=True)
        yield


def check_both_ways(hass: HomeAssistant, attic: Host) -> None:
    """Home Assistant sets what the rule reads. The contact is wired to the pump's relay."""
    for service, state, value in (("switch.turn_on", "on", "true"), ("switch.turn_off", "off", "false")):
        hass.call(service, "home.wet")
        attic.until("home.contact", value)
        hass.shows({"home.wet": state, "home.pump": state})


def test_home_assistant_keeps_its_broker_across_a_reboot(
    podman: Podman, new_host: Callable[[str], Host], tmp_path: Path
) -> None:
    install(RELEASE)
    (tmp_path / "house/hosts.yaml").write_text(f"hosts: {{attic: {{}}}}\naddress: {HOUSE_ADDRESS}\n")
    attic = new_host("attic")
    attic("kv up /mnt/house --install; kv set home.wet false")
    fields = dict(re.findall(r"(?m)^  (\w+) +(.+)", attic("kv hass setup")))
    assert fields["Broker"] == HOUSE_ADDRESS
    attic("kv hass expose home.wet --kind switch; kv hass expose home.pump")
    eventually(attic, f"grep -F {HOUSE_ADDRESS} /proc/net/fib_trie")

    hass = HomeAssistant(RELEASE, tmp_path / "hass")
    with on_another_machine(podman):
        with hass.running():
            hass.onboard()
            hass.add_mqtt(
                fields["Broker"], int(fields["Port"]), username=fields["Username"], password=fields["Password"]
            )
            hass.shows({"home.wet": "off", "home.pump": "off"})
            check_both_ways(hass, attic)

            attic.power_off()
            hass.shows({"home.wet": "unavailable", "home.pump": "unavailable"})
            attic.boot()
            hass.shows({"home.wet": "off", "home.pump": "off"})
            check_both_ways(hass, attic)

        # The house's steward has had its turn since the boot. Home Assistant logs in anew, and finds what is retained.
        attic("kv up /mnt/house --install")
        with hass.running():
            hass.shows({"home.wet": "off", "home.pump": "off"})
            check_both_ways(hass, attic)
            assert "hass/house" in attic.programs()
            eventually(attic, "kv doctor")
