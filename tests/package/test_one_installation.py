"""One walk from mosquitto to a house of two hosts, through a dead disk on each, to the removal.

An ordinary user types only what the manual or the previous command has printed. After each step, the old clients still
connect, the lamp switches, and the doctor is content. The first two also hold while the first host is dead.
"""

from __future__ import annotations

import json
import re
import shlex
import sys
from collections.abc import Callable
from pathlib import Path

import pytest

from distribution.commands import ROOT, BuildError
from tests.package.hosts import HOUSE_ADDRESS, Host
from tests.package.podman import PROOF, Podman, eventually, image_with, mosquitto_image

pytestmark = PROOF

MANUAL = "\n".join(page.read_text() for page in (ROOT / "docs").rglob("*.md"))
CONF = "listener 1883\npassword_file /etc/mosquitto/passwd\nacl_file /etc/mosquitto/acl\n"
ACL = "user hass\ntopic #\nuser zigbee2mqtt\ntopic zigbee2mqtt/#\ntopic homeassistant/#\n"
GATEWAY, HASS = (f"-h {HOUSE_ADDRESS} -u {user} -P old-{user}" for user in ("zigbee2mqtt", "hass"))
STATE = "zigbee2mqtt/lamp"
ANNOUNCEMENT = {
    "unique_id": "lamp",
    "name": None,
    "device": {"identifiers": ["lamp"], "name": "Lamp"},
    "state_topic": STATE,
    "command_topic": f"{STATE}/set",
}
LAMP = f"""
while sleep 1; do
    mosquitto_sub {GATEWAY} -k 5 -t {STATE}/set | while read -r on; do
        mosquitto_pub {GATEWAY} -r -t {STATE} -m $on
    done
done
"""
RULE = """
values:
  home.dark: {kind: switch, initial: false}
rules:
  dusk: {in: home, while: dark, do: {lamp: true}, else: {lamp: false}}
"""


def is_in_manual(command: str) -> bool:
    """Return True if a page shows the command. Hosts may have each other's names there."""
    swapped = re.sub("attic|cellar", lambda host: "attic" if host[0] == "cellar" else "cellar", command)
    return any(one.removeprefix("sudo ") in MANUAL for one in (command, swapped))


class Walk:
    def __init__(self, podman: Podman, new_host: Callable[..., Host], shared: Path) -> None:
        self._new_host = new_host
        self._plain = image_with(podman, shared, "sudo")
        self.hosts: dict[str, Host] = {}
        self.printed = ""
        self.has_rule = False
        with_mosquitto = mosquitto_image(podman, shared)
        for name, text in {"local.conf": CONF, "acl": ACL, "lamp.sh": LAMP, "dusk.yaml": RULE}.items():
            (shared / name).write_text(text)
        shared.chmod(0o777)
        self.devices = Host(podman, "devices", shared, with_mosquitto)
        attic = self.new_disk("attic", with_mosquitto)
        self.give_first_address()
        attic("cd /etc/mosquitto; cp /mnt/local.conf conf.d; cp /mnt/acl .; touch passwd")
        attic("for user in hass zigbee2mqtt; do mosquitto_passwd -b /etc/mosquitto/passwd $user old-$user; done")
        attic("chown -R mosquitto /etc/mosquitto; systemctl enable mosquitto; systemctl restart mosquitto")
        announcement = shlex.quote(json.dumps(ANNOUNCEMENT))
        eventually(self.devices, f"mosquitto_pub {GATEWAY} -r -t homeassistant/switch/lamp/config -m {announcement}")
        self.devices("setsid sh /mnt/lamp.sh >/dev/null 2>&1 &")

    def new_disk(self, name: str, image: str = "") -> Host:
        if name in self.hosts:
            self.hosts[name].destroy()
        host = self.hosts[name] = self._new_host(name, image or self._plain)
        host("useradd --create-home pi; echo 'pi ALL=NOPASSWD: ALL' > /etc/sudoers.d/pi")
        return host

    def give_first_address(self) -> None:
        """Give attic the address that all clients dial. After its next boot, it has another."""
        for words in (
            "-4 address flush dev eth0",
            f"address add {HOUSE_ADDRESS}/24 dev eth0",
            "route add default via 10.77.0.1",
        ):
            self.hosts["attic"].ip(words)
        # A container has a new MAC address after each boot, and a call to the old one hangs for two minutes.
        self.devices.ip("neighbour flush dev eth0")

    def shell(self, name: str, script: str) -> str:
        return self.hosts[name](f"runuser --login pi --command {shlex.quote(script)} 2>&1")

    def type(self, name: str, command: str, *, fails: bool = False, answer: str = "y") -> str:
        """Type a command at a terminal."""
        assert command in self.printed or is_in_manual(command)
        terminal = f"echo {answer} | script --quiet --return --command {shlex.quote(command)} /dev/null"
        output = self.shell(name, f"{terminal}; echo exit $?").replace("\r", "")
        sys.stdout.write(f"{name}$ {command}\n{output}\n")
        assert output.endswith("exit 0") != fails, output
        self.printed = output
        return output

    def follow(self, name: str, pattern: str) -> None:
        """Type the command that the last one has printed."""
        self.type(name, re.search(pattern, self.printed)[0])

    def carry(self, source: str, target: str, *files: str) -> None:
        self.shell(source, f"sudo tar -cf /mnt/stick.tar {shlex.join(files)}")
        self.shell(target, "sudo tar -xf /mnt/stick.tar")

    def check_clients(self) -> None:
        assert "Lamp" in eventually(self.devices, f"mosquitto_sub {HASS} -t 'homeassistant/switch/#' -C 1 -W 5")
        with pytest.raises(BuildError):
            self.devices(f"mosquitto_pub {HASS}-wrong -t a -m b")
        for value, state in (("true", "ON"), ("false", "OFF")):
            is_switched = f"mosquitto_sub {HASS} -t {STATE} -C 1 -W 5 | grep -x {state}"
            if self.has_rule:
                self.shell(list(self.hosts)[-1], f"sudo kv set home.dark {value}")
                eventually(self.devices, is_switched)
            else:
                eventually(self.devices, f"mosquitto_pub {HASS} -t {STATE}/set -m {state}; {is_switched}")

    def check(self) -> None:
        self.check_clients()
        for name in self.hosts:
            eventually(self.shell, name, "sudo kv doctor", timeout_s=180)


@pytest.fixture
def walk(podman: Podman, new_host: Callable[..., Host], tmp_path: Path) -> Walk:
    return Walk(podman, new_host, tmp_path)


def move(walk: Walk) -> None:
    walk.check_clients()
    walk.type("attic", "kv init house")
    walk.type("attic", "sudo kv up house --install", fails=True)
    walk.follow("attic", r"sudo kv hass setup --from [\w/.]+")
    walk.type("attic", "sudo kv hass setup --from /etc/mosquitto/mosquitto.conf --login hass")
    walk.check()


def add_a_host(walk: Walk) -> None:
    """Follow the guide of that name, to its rehearsal."""
    attic = walk.hosts["attic"]
    walk.new_disk("cellar")
    walk.shell("attic", "echo 'hosts: {cellar: {}}' > house/cellar.yaml")
    eventually(walk.shell, "attic", "sudo kv plan house 2>&1 | grep 'without attic, 1 device stops.*address:'")
    walk.shell("attic", f"echo 'address: {HOUSE_ADDRESS}' >> house/cellar.yaml")
    assert f"attic has {HOUSE_ADDRESS} already" in walk.type("attic", "sudo kv apply house", fails=True)
    attic.power_off()
    attic.boot()
    eventually(attic, "kv status")
    assert "outside the files" not in walk.type("attic", "sudo kv apply house --invite cellar")
    walk.carry("attic", "cellar", "house", "cellar.invitation")
    walk.follow("cellar", "sudo kv up .*")
    walk.check()
    eventually(walk.shell, "attic", "! sudo kv doctor | grep 'without attic'")
    assert "without attic" not in walk.type("attic", "sudo kv doctor")
    rehearse(walk)


def rehearse(walk: Walk) -> None:
    attic = walk.hosts["attic"]
    walk.type("attic", "sudo kv cluster lead attic")
    attic.pull_plug()
    walk.check_clients()
    eventually(walk.shell, "cellar", "sudo kv status | grep 'cellar.*hass/house'")
    attic.boot()
    walk.check()


def test_from_mosquitto_to_the_removal(walk: Walk) -> None:
    move(walk)
    walk.type("attic", "kv up house", fails=True)
    walk.follow("attic", r"sudo kv up [^;]+")
    assert walk.printed.index("takes over kvnode-attic") < walk.printed.index("created a secured cluster")
    walk.check()
    walk.hosts["attic"]("mosquitto_pub -h ::1 -u hass -P old-hass -t a -m b")
    assert "start it" not in walk.type("attic", "kv doctor", fails=True)
    walk.follow("attic", "sudo kv doctor")

    assert "Lamp" in walk.type("attic", "sudo kv mqtt discovered")
    walk.type("attic", "sudo kv mqtt adopt house 'zigbee2mqtt/#' home --auto")
    eventually(walk.shell, "attic", "sudo kv get home.lamp")
    walk.shell("attic", "cp /mnt/dusk.yaml house")
    walk.type("attic", "sudo kv apply house")
    walk.has_rule = True
    walk.check()
    login = re.search(r"user: (\S+)\s+password: (\S+)", walk.type("attic", "sudo kv mqtt login zigbee2mqtt"))
    walk.devices(f"mosquitto_pub -h {HOUSE_ADDRESS} -u {login[1]} -P {login[2]} -t zigbee2mqtt/new -m 1")

    add_a_host(walk)
    assert "no changes" in walk.type("attic", "sudo kv apply house")

    walk.type("attic", "sudo kv backup attic.tar")
    walk.carry("attic", "cellar", "attic.tar")
    walk.new_disk("attic")
    walk.check_clients()
    walk.carry("cellar", "attic", "house", "attic.tar")
    walk.type("attic", "sudo kv restore attic.tar")
    walk.follow("attic", "(?<=next: ).*")
    walk.check()

    walk.new_disk("cellar")
    walk.type("attic", "sudo kv cluster remove cellar")
    walk.type("attic", "sudo kv cluster invite cellar --file cellar.invitation")
    walk.carry("attic", "cellar", "house", "cellar.invitation")
    walk.follow("cellar", "sudo kv up .*")
    walk.check()

    for name, host in walk.hosts.items():
        walk.type(name, "sudo apt purge kvnode")
        walk.follow(name, "sudo rm .*")
        assert host("test ! -e /opt/kvnode; find /etc /root /usr/local /var/lib -name 'kv*'") == ""


@pytest.mark.parametrize(
    "moment",
    [
        "test -e /var/lib/kvnode/attic/key.pem",
        "test -e /etc/systemd/system/kvhouse-attic.service",
        "test -e /run/kvnode/attic.guests.json",
    ],
    ids=["key", "unit", "start"],
)
def test_an_interrupted_takeover_keeps_the_clients_and_can_be_finished(walk: Walk, moment: str) -> None:
    move(walk)
    attic = walk.hosts["attic"]
    attic(f"kv up /home/pi/house --install & until {moment}; do kill -0 $!; sleep 0.01; done; kill -KILL $!")
    walk.check_clients()
    attic.power_off()
    attic.boot()
    walk.give_first_address()
    walk.check_clients()
    walk.type("attic", "sudo kv up house --install")
    walk.check()
    assert "unencrypted" not in walk.type("attic", "sudo kv cluster members")
    assert attic("grep -L 'kv up' /etc/systemd/system/kv*.service || true") == ""


def test_the_house_comes_first(walk: Walk) -> None:
    walk.type("attic", "kv init house")
    walk.shell("attic", """sed -i 's/# broker:.*/broker: {listen: "127.0.0.1:1884"}/' house/house.yaml""")
    walk.type("attic", "sudo kv up house --install")
    for _ in range(2):
        walk.type("attic", "sudo kv hass setup --from /etc/mosquitto/mosquitto.conf --login hass")
        walk.check()
    assert "Lamp" in walk.type("attic", "sudo kv mqtt discovered")
