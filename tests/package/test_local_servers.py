"""Debian's own owserver unit, under systemd: a shutdown delivers `fail_safe`, and the doctor notices its open socket.

Its bus adapter is emulated outside the machine, and so outlasts the shutdown as hardware does.
"""

from __future__ import annotations

import json
import re
import shlex
from pathlib import Path

import pytest

from kvagents.onewire.model import Rom
from kvagents.onewire.simulated.chips_io import Switch8
from kvagents.onewire.simulated.ha7e import Ha7e
from kvagents.onewire.simulated.serial import AdapterPty
from tests.package.podman import PROOF, eventually, image_with
from tests.package.test_house_units import log_in_eva

pytestmark = PROOF

SWITCH = "29.67452301EF00"
HEATER = {"device": SWITCH, "attr": "PIO.3", "fail_safe": False}
HOUSE = {
    "agents": {"onewire": {"server": "127.0.0.1:4304"}},
    "values": {"home.heater": {"kind": "switch", "set": True, "onewire": HEATER}},
}
ENTRY = HEATER | {"server": "127.0.0.1:4304", "kind": "switch", "dest": "home.heater", "src": True}
FORMS = {
    "separate": "kv node install --secure --yes; "
    f"kv set agent.onewire.attic.heater {shlex.quote(json.dumps(ENTRY))}; kv agent install onewire attic",
    "house": "kv up /mnt/house --install",
}
AGENTS = {"separate": "kvagent-onewire-attic", "house": "kvhouse-attic"}
LATE_SERVER = r"""
printf '[Unit]\nAfter={}.service\n' |
    install -D -m 644 /dev/stdin /etc/systemd/system/owserver.service.d/late.conf
systemctl daemon-reload
"""
"""The server waits for kvnode, as Zigbee2MQTT does for the broker. So systemd by itself would stop the server first."""
RENAMED_SERVER = r"""
cd /etc/systemd/system
systemctl disable --now owserver.socket owserver.service
grep -v 'owserver.socket' /lib/systemd/system/owserver.service > bus.service
printf '[Unit]\nAfter=user@1500.service\n' >> bus.service
printf '[Unit]\nAfter=bus.service\n' | install -D -m 644 /dev/stdin kvstop-.service.d/servers.conf
systemctl daemon-reload; systemctl start bus
"""
STARTED = "systemctl show --property=ActiveEnterTimestampMonotonic --value {}"


@pytest.mark.parametrize("form", FORMS)
def test_owserver_outlasts_the_agent_and_is_kept_off_the_network(form, podman, new_host, tmp_path: Path) -> None:
    relays = Switch8(Rom.parse(SWITCH))
    (tmp_path / "house/house.yaml").write_text(json.dumps(HOUSE))

    def is_heating() -> bool:
        return not relays.outputs & 1 << 3

    with AdapterPty(Ha7e([relays])) as adapter:
        Path(adapter.path).chmod(0o666)
        host = new_host("attic", image_with(podman, tmp_path, "owserver", "sudo"), f"--volume={adapter.path}:/ttyBUS")
        host("sed -i 's,^.*server: FAKE.*,server: HA7E = /ttyBUS,' /etc/owfs.conf; systemctl restart owserver")
        host(LATE_SERVER.format(AGENTS[form]))
        host(FORMS[form])
        for _ in range(2):
            eventually(host, "kv set home.heater true", timeout_s=40)
            assert is_heating()
            host.power_off()
            assert not is_heating()
            host.boot()
            assert int(host(STARTED.format(AGENTS[form]))) < int(host(STARTED.format("owserver")))
            host("! journalctl --boot | grep -i 'ordering cycle'")
        finding = eventually(host, "kv doctor 2>&1 | grep -A4 'owserver listens on port 4304 of all addresses'")
        host(re.search(r"run (sudo systemctl [^;]*);", " ".join(finding.split()))[1])
        host.power_off()
        host.boot()
        eventually(host, "kv set home.heater true")
        eventually(host, "if kv doctor 2>&1 | grep owserver; then false; fi", timeout_s=40)


def test_a_user_s_house_stops_before_a_server_of_another_name(podman, new_host, tmp_path: Path) -> None:
    """The user follows the hint, and the manual's drop-in names a copy of owserver's unit."""
    relays = Switch8(Rom.parse(SWITCH))
    (tmp_path / "house/house.yaml").write_text(json.dumps(HOUSE))
    with AdapterPty(Ha7e([relays])) as adapter:
        Path(adapter.path).chmod(0o666)
        host = new_host("attic", image_with(podman, tmp_path, "owserver", "sudo"), f"--volume={adapter.path}:/ttyBUS")
        host("sed -i 's,^.*server: FAKE.*,server: HA7E = /ttyBUS,' /etc/owfs.conf")
        eva = log_in_eva(host, tmp_path)
        host(re.search(r"next: (printf .*)", eva("kv up house --install 2>&1"))[1])
        host(RENAMED_SERVER)
        eventually(eva, "kv set home.heater true", timeout_s=60)
        assert not relays.outputs & 1 << 3
        host.power_off()
        assert relays.outputs & 1 << 3
