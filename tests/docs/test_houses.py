"""Each house that the manual prints runs on its hosts, and ends with a content doctor.

A house in a page's session has simulated devices. Any other runs in a network of its own, where the doctor may only
miss the devices and services that the page expects its reader to have.
"""

from __future__ import annotations

import json
import re
import subprocess
import sys
import tempfile
import time
from pathlib import Path

import pytest
import yaml

from kvnode.node.clients.outside_view import CHECK_S
from tests.docs import console
from tests.docs.console import Session, Step, steps_of
from tests.docs.sources import ROOT
from tests.docs.test_examples import MARKS
from tests.docs.test_files import PAGES, blocks
from tests.failover.lan import ADDRESS, ROUTER, Host, Machine, expect_content_doctor, make_switch
from tests.failover.test_real_hosts import run_apart

pytestmark = [pytest.mark.proof, pytest.mark.timeout(600)]

HAS_HOSTS = re.compile(r"^hosts:", re.MULTILINE)
HOUSES = {
    f"{Path(name).stem}-{number}": block
    for name, text in PAGES.items()
    for number, block in enumerate(filter(HAS_HOSTS.search, blocks(text, "yaml", titled=False)), start=1)
}
SESSIONS = [name for name, text in PAGES.items() if "$ kv up" in text]
ABSENT = {
    "akumuli-1": ("akumuli.lan",),
    "cal-1": ("dav.lan", "town.example"),
    "connect-an-esp32-1": ("/dev/ttyUSB0",),
    "dbus-1": ("the system bus",),
    "heating-1": ("pinctrl-rp1", "/dev/gpiochip"),
    "house-1": ("boiler.lan", "knx.lan", "home.hall.motion is missing"),
    "modbus-2": ("/dev/ttyUSB0", "rs485.lan"),
    "modbus-3": ("192.0.2.5",),
    "replace-mosquitto-1": ("127.0.0.1:1883",),
    "satellite-1": ("the board has not connected",),
}
"""The devices and services that a house needs, in the words of the findings that miss them."""
LOGINS = "/var/lib/kvagents/mqtt/users"


@pytest.mark.parametrize("name", [pytest.param(name, marks=MARKS.get(name, ())) for name in SESSIONS])
def test_a_house_of_a_session(name: str, monkeypatch: pytest.MonkeyPatch) -> None:
    python, *module = console.KV  # the doctor knows the processes of kvnode by a word of their command line
    monkeypatch.setattr(console, "KV", (python, "-X", "kvnode", *module))
    steps = steps_of(ROOT / name)
    last_start = max(at for at, step in enumerate(steps) if step.command.startswith("kv up"))
    stops = (at for at, step in enumerate(steps) if at > last_start and step.command.startswith(("^C", "kill ")))
    with tempfile.TemporaryDirectory(prefix="kv-") as home:
        session = Session(ROOT / name, Path(home))
        try:
            for step in steps[: next(stops, None)]:
                assert session.run(step) is None
            session.exported["doctor"] = session.exported.get(steps[last_start].terminal, {})
            session.run(Step(0, "doctor", "kv doctor --format json", ()))
        finally:
            session.close()
    assert [finding["what"] for finding in json.loads(session.printed) if finding["severity"] != "info"] == []


@pytest.mark.needs("unshare", "nsenter", "ip")
@pytest.mark.parametrize("name", HOUSES)
def test_a_house_with_hosts(name: str, capfd: pytest.CaptureFixture[str]) -> None:
    run_apart(capfd, __name__, name)


def main(name: str, folder: Path) -> None:
    text = HOUSES[name].replace("192.168.1.10", ADDRESS).replace(LOGINS, str(folder / "users"))
    (folder / "users").touch(0o600)
    addresses = {host: f"10.77.0.{number}" for number, host in enumerate(yaml.safe_load(text)["hosts"], start=1)}
    (folder / "hosts").write_text(
        "127.0.0.1 localhost\n" + "".join(f"{at} {host} {host}.example.org\n" for host, at in addresses.items())
    )
    subprocess.run(["mount", "--bind", folder / "hosts", "/etc/hosts"], check=True)
    make_switch()
    Machine("router", ROUTER)
    first, *others = (Host(host, at, folder / host, {"house.yaml": text}) for host, at in addresses.items())
    assert first.up(), first.log
    for host in others:
        first.kv("apply", "house", "--yes", "--invite", host.name)
        assert host.up("--invitation", first.card / f"{host.name}.invitation"), host.log
    (first.card / "kvnode/admin/recovery-code").unlink()
    time.sleep(CHECK_S + 2)  # a program has that long before its node reports what it lacks
    expect_content_doctor((first, *others), but=ABSENT.get(name, ()))
    for host in (first, *others):
        host.kill()


if __name__ == "__main__":
    with tempfile.TemporaryDirectory(prefix="kv-") as scratch:
        main(sys.argv[1], Path(scratch))
