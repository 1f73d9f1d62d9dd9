"""Debian's own owserver unit, under systemd: a shutdown delivers `fail_safe`, and the doctor notices its open socket.

owserver passes the writes on to a simulated bus outside the machine, which outlasts the shutdown as hardware does.
"""

from __future__ import annotations

import json
import re
import shlex
import subprocess
import sys
from pathlib import Path

import pytest

from distribution.commands import run
from tests.package import hosts
from tests.package.podman import BASE, PROOF, eventually, image_with

pytestmark = PROOF

KV = (sys.executable, "-m", "kvnode")
BUS = f"{hosts.DEVICES}:4304"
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
    "compact": "kv up /mnt/house --install --compact",
}


@pytest.mark.needs("owread")
@pytest.mark.parametrize("form", FORMS)
def test_owserver_outlasts_the_agent_and_is_kept_off_the_network(form, podman, new_host, tmp_path: Path) -> None:
    lan = podman("run", "--detach", f"--network={hosts.NETWORK}", f"--ip={hosts.DEVICES}", BASE, "sleep", "infinity")
    enter = ("nsenter", f"--target={podman('inspect', '--format={{.State.Pid}}', lan)}", "--net")
    simulate = ("agent", "simulate", "onewire", f"--host={hosts.DEVICES}", "--port=4304", "--switches=1")
    (tmp_path / "house/house.yaml").write_text(json.dumps(HOUSE))

    def heater() -> str:
        return run(*enter, "owread", "-s", BUS, f"/uncached/{SWITCH}/PIO.3").strip()

    with subprocess.Popen([*enter, *KV, *simulate], stdout=subprocess.PIPE) as bus:
        try:
            assert SWITCH in bus.stdout.readline().decode()
            host = new_host("attic", image_with(podman, tmp_path, "owserver", "sudo"))
            host(f"sed -i 's/^.*server: FAKE.*/server: server = {BUS}/' /etc/owfs.conf; systemctl restart owserver")
            host(FORMS[form])
            for _ in range(2):
                eventually(host, "kv set home.heater true")
                assert heater() == "1"
                host.power_off()
                assert heater() == "0"
                host.boot()
            finding = eventually(host, "kv doctor 2>&1 | grep -A4 'owserver listens on port 4304 of all addresses'")
            host(re.search(r"run (sudo systemctl [^;]*);", " ".join(finding.split()))[1])
            host.power_off()
            host.boot()
            eventually(host, "kv set home.heater true")
            assert "owserver" not in host("kv doctor 2>&1 || true")
        finally:
            bus.kill()
