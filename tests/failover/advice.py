"""The advice on the address, a gateway on a host, and a lost admin: ``python -m tests.failover.advice``."""

from __future__ import annotations

import os
import signal
import socket
import ssl
import subprocess
import sys
import tempfile
import time
from contextlib import suppress
from pathlib import Path

from tests.agents.hass.proof.network import network_of
from tests.failover.lan import ADDRESS, DEVICES, ROUTER, Host, Machine, expect_content_doctor, make_switch, until
from tests.failover.tour import say, standing_of
from tests.support.zigbee2mqtt import CONTACT, LAMP, Zigbee2Mqtt

HOUSE = f"""
address: {ADDRESS}
hosts:
  attic: {{broker: {{tls_listen: "0.0.0.0:8883"}}}}
  cellar: {{}}
agents:
  mqtt: {{}}
  rules: {{}}
  ocpp: {{listen: "0.0.0.0:8887", dest: home}}
  ocpp.house.car: {{id: garage}}
"""
RULES = "rules: {porch: {while: home.gate.door, do: {home.lamp.light: true}, else: {home.lamp.light: false}}}\n"
GATEWAY = "Zigbee2MQTT (with 2 devices and 1 rule)"


def said(host: Host, *words: str) -> str:
    """Return all that a command prints, whatever its exit code."""
    command = [*host.enter, sys.executable, "-m", "kvnode", *words]
    done = subprocess.run(command, env=host.env, cwd=host.card, capture_output=True, text=True, input="", check=False)
    return done.stdout + done.stderr


def until_said(host: Host, words: str, wanted: str, *, is_there: bool = True) -> None:
    seen = [""]

    def has_it() -> bool:
        time.sleep(1)
        seen[0] = said(host, *words.split())
        return (wanted in seen[0]) == is_there

    try:
        until(has_it, f"{wanted!r} in kv {words}", 120)
    finally:
        say(f"$ kv {words}\n{seen[0]}")


def is_served() -> bool:
    with suppress(OSError), socket.create_connection((ADDRESS, 1883), 0.5):
        return True
    return False


def check_certificate(port: int, pem: str, at: str = ADDRESS) -> None:
    context = ssl.create_default_context(cadata=pem[pem.index("-----BEGIN CERTIFICATE") :])
    with socket.create_connection((at, port), 30) as plain:
        context.wrap_socket(plain, server_hostname=ADDRESS).close()


def check_address(attic: Host, cellar: Host) -> None:
    assert f"server: mqtt://{ADDRESS}:1883" in attic.kv("mqtt", "login", "zigbee2mqtt")
    assert f"https://{ADDRESS}:27580/#login=eva" in attic.kv("web", "invite", "eva")
    assert f"ws://{ADDRESS}:8887/" in said(cellar, "ocpp", "list", "house")
    page = (attic.card / "kvagents/web/web.pem").read_text()
    check_certificate(27580, page)
    check_certificate(27580, page, at="10.77.0.2")
    check_certificate(8883, attic.kv("cluster", "certificates"), at="10.77.0.1")


def check_stray_device(attic: Host, cellar: Host) -> None:
    password = attic.kv("mqtt", "login", "tasmota").rpartition(" ")[2]
    fields = b"".join(len(text).to_bytes(2, "big") + text.encode() for text in ("plug", "tasmota", password))
    body = b"\0\4MQTT\4\xc2\0\0" + fields
    with socket.create_connection(("10.77.0.2", 1883), 30) as plug:
        plug.sendall(bytes([0x10, len(body)]) + body)
        assert plug.recv(4) == b"\x20\2\0\0"
        until_said(attic, "doctor", f"warning  address: tasmota at {DEVICES} connects to 10.77.0.2 instead")
    until_said(attic, "doctor", "dials", is_there=False)


def check_hung_address(lead: Host) -> None:
    (hung,) = [pid for pid in lead.pids() if Path(f"/proc/{pid}/comm").read_text() == "address\n"]
    os.kill(hung, signal.SIGSTOP)
    began = time.monotonic()
    until(lambda: not Path(f"/proc/{hung}").exists(), "the end of the hung program")
    until(is_served, "the address")
    say(f"load {os.getloadavg()[0]:.1f}: a hung address program was replaced after {time.monotonic() - began:.1f} s")
    until_said(lead, "errors", "holds the house's address on")


def check_gateway(attic: Host, cellar: Host, gateway: Zigbee2Mqtt) -> None:
    """It runs on each host in turn, so once on the lead and once on the standby."""
    with network_of(cellar.pid):
        gateway.start()
    gateway.join(LAMP, "lamp")
    gateway.join(CONTACT, "gate")
    until_said(attic, "mqtt discovered", "gate")
    for name in ("lamp", "gate"):
        attic.kv("mqtt", "adopt", "house", "#", "home", "--device", name)
    (attic.card / "house/porch.yaml").write_text(RULES)
    attic.kv("apply", "house", "--yes")
    until_said(attic, "plan house", f"without cellar, {GATEWAY} stops")
    until_said(attic, "doctor", f"without cellar, {GATEWAY} stops")

    gateway.stop()
    with network_of(attic.pid):
        gateway.start()
    until_said(attic, "plan house", f"without attic, {GATEWAY} stops")
    until_said(cellar, "doctor", f"without attic, {GATEWAY} stops")


def check_lost_admin(attic: Host, cellar: Host) -> None:
    until_said(cellar, "doctor", "the recovery code is still on attic")
    file = attic.card / "kvnode/admin/recovery-code"
    code = file.read_text()
    file.unlink()
    until_said(cellar, "doctor", "recovery code", is_there=False)
    until_said(cellar, "user add adam", "run this on attic")

    attic.power_off()
    until_said(cellar, "errors", f"attic is down or cut off; cellar runs the house, but without {GATEWAY}")
    (cellar.card / "house/porch.yaml").write_text(RULES)
    (cellar.card / "house/series.yaml").write_text("agents: {series: {}}\n")
    for words in ("user add adam", "mqtt login shelly", "apply house --yes"):
        until_said(cellar, words, "attic has it, but is down; make one here with kv cluster recover")
    cellar.kv("cluster", "recover", typed=code)
    assert f"Host      {ADDRESS}" in cellar.kv("mqtt", "login", "shelly")


def main(folder: Path) -> None:
    make_switch()
    Machine("router", ROUTER)
    files = {"house.yaml": HOUSE, "secrets.yaml": 'ocpp: {garage: {password: "long-enough-password"}}\n'}
    attic, cellar = (Host(name, f"10.77.0.{n}", folder / name, files) for n, name in enumerate(("attic", "cellar"), 1))
    assert attic.up(), attic.log
    attic.kv("cluster", "invite", "cellar", "--file", cellar.card / "invitation")
    assert cellar.up("--invitation", "invitation"), cellar.log
    until(lambda: is_served() and standing_of(cellar).covered, "a lead and a standby")
    try:
        check_address(attic, cellar)
        check_stray_device(attic, cellar)
        check_hung_address(attic if standing_of(attic).active["address/house"] == "attic" else cellar)
        password = attic.kv("mqtt", "login", "zigbee2mqtt").partition("password: '")[2].partition("'")[0]
        gateway = Zigbee2Mqtt(folder / "z2m", 1883, ("zigbee2mqtt", password), mqtt={"server": f"mqtt://{ADDRESS}"})
        check_gateway(attic, cellar, gateway)
        check_lost_admin(attic, cellar)
        assert attic.up(), attic.log
        absent = ("Zigbee2MQTT is offline", "garage has not connected")  # one died with attic, the other never ran
        expect_content_doctor([attic, cellar], but=("without attic,", "without cellar,", *absent))
    finally:
        for host in (attic, cellar):
            sys.stderr.write(f"--- {host.name}\n{host.log[-5000:]}\n")
            host.signal(signal.SIGKILL)


if __name__ == "__main__":
    with tempfile.TemporaryDirectory(prefix="kv-") as scratch:
        main(Path(scratch))
