"""A real Home Assistant moves from Debian's mosquitto to kvnode by ``kv hass setup``, and back."""

from __future__ import annotations

import json
import shlex
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from distribution.commands import BuildError
from tests.agents.hass.proof.install import install
from tests.agents.hass.proof.server import HomeAssistant
from tests.docs.unrun import commands_of
from tests.package.hosts import ADDRESSES, Host
from tests.package.household import PASSWORDS, Household, household
from tests.package.podman import PROOF, Podman, eventually, mosquitto_image
from tests.package.test_house_with_hass import RELEASE, on_another_machine

pytestmark = PROOF

MOVE, BACK = (line for line in commands_of("how-to/replace-mosquitto") if line.startswith("kv hass"))
USUAL_MOVE = MOVE.partition(" --login")[0]
CONF = "listener 1883\npassword_file /etc/mosquitto/passwd\nacl_file /etc/mosquitto/acl\n"
ACL = "user hass\ntopic #\nuser lamp\ntopic lamp/#\ntopic homeassistant/#\nuser cellar\ntopic #\n"
GATEWAY = """
[Unit]
Requires=mosquitto.service
After=mosquitto.service
[Service]
ExecStart=sleep infinity
[Install]
WantedBy=multi-user.target
"""


@pytest.fixture
def attic(podman: Podman, new_host: Callable[..., Host], tmp_path: Path) -> Host:
    """A host with mosquitto, and a service that requires it."""
    for name, text in {"local.conf": CONF, "acl": ACL, "gateway.service": GATEWAY}.items():
        (tmp_path / name).write_text(text)
    host = new_host("attic", mosquitto_image(podman, tmp_path))
    host("cd /etc/mosquitto; cp /mnt/local.conf conf.d; cp /mnt/acl .; touch passwd")
    for name, password in PASSWORDS.items():
        host(f"mosquitto_passwd -b /etc/mosquitto/passwd {name} {shlex.quote(password)}")
    host("chown -R mosquitto /etc/mosquitto; systemctl enable mosquitto; systemctl restart mosquitto")
    host("cp /mnt/gateway.service /etc/systemd/system; systemctl enable --now gateway")
    return host


@pytest.fixture
def home(podman: Podman, attic: Host, tmp_path: Path) -> Iterator[Household]:
    install(RELEASE)
    hass, address = HomeAssistant(RELEASE, tmp_path / "hass"), ADDRESSES["attic"]
    with (
        on_another_machine(podman),
        hass.running(),
        household(hass, broker_of_hass=address, broker_of_devices=address) as made,
    ):
        yield made


def restart_everything(attic: Host, home: Household) -> None:
    home.hass.stop()
    attic.power_off()
    attic.boot()
    home.hass.start()


def state(host: Host, unit: str) -> str:
    return host(f"systemctl show --value --property=ActiveState {unit}")


def test_home_assistant_keeps_its_entities_on_the_way_there_and_back(attic: Host, home: Household) -> None:
    with pytest.raises(BuildError, match=f"mosquitto uses port 1883.*{USUAL_MOVE}"):
        attic("kv hass setup")
    assert attic("ls /etc/systemd/system | grep kv || true") == ""

    attic("mkdir /etc/systemd/system/kvagent-mqtt.service")  # its installation will fail
    with pytest.raises(BuildError, match="mosquitto runs again"):
        attic(MOVE)
    assert state(attic, "mosquitto") == "active"
    attic("rmdir /etc/systemd/system/kvagent-mqtt.service")

    assert "copied 7 retained messages" in attic(MOVE)
    assert (state(attic, "mosquitto"), state(attic, "gateway")) == ("inactive", "active")
    attic("kv set home.away false; kv hass expose home.away --kind switch")
    home.hass.shows({"home.away": "off"})
    home.check()
    home.live_on()
    attic(MOVE)  # a second time, it must not bring the old messages back
    attic("kv hass setup")
    restart_everything(attic, home)
    home.check()
    home.hass.call("switch.turn_on", "home.away")
    attic.until("home.away", "true")
    assert (state(attic, "mosquitto"), state(attic, "gateway")) == ("inactive", "active")
    assert "no problems" in eventually(attic, "kv hass check")

    attic("echo secret | kv mqtt user add plug --users /var/lib/kvagents/mqtt/users")
    attic(BACK)
    attic("mosquitto_pub -u plug -P secret -t x -m y")
    home.check()
    restart_everything(attic, home)
    home.check()
    home.hass.shows({"home.away": "unavailable"})
    assert state(attic, "mosquitto") == "active"


def test_a_house_takes_the_place_of_mosquitto(attic: Host, home: Household, tmp_path: Path) -> None:
    hosts, beside = tmp_path / "house/hosts.yaml", 'hosts: {attic: {broker: {listen: "127.0.0.1:1884"}}}\n'
    hosts.write_text(beside)
    attic("kv up /mnt/house --install")
    line = json.loads(attic(f"{MOVE} --format json"))["house"]
    hosts.write_text(f"hosts: {{attic: {{{line}}}}}\n")
    attic("kv apply /mnt/house --yes; kv hass expose home.pump")
    home.hass.shows({"home.pump": "off"})
    home.check()
    home.live_on()
    restart_everything(attic, home)
    home.check()

    with pytest.raises(BuildError, match="port 1883 is in use"):
        attic(BACK)
    hosts.write_text(beside)
    attic("kv apply /mnt/house --yes")
    attic(BACK)
    home.hass.shows({"home.pump": "unavailable"})
    restart_everything(attic, home)
    home.check()


def test_the_way_back_needs_no_node(attic: Host) -> None:
    client = f"-u hass -P {shlex.quote(PASSWORDS['hass'])} -t tank"
    attic(f"mosquitto_pub {client} -q 1 -r -m 42; {MOVE}; systemctl stop kvnode-attic")
    assert "from before the move" in attic(BACK)
    assert attic(f"mosquitto_sub {client} -C 1 -W 20") == "42"
