"""Secured sites behind real address translation, which forgets idle connections: ``make proof-remote``."""

from __future__ import annotations

import json
import subprocess
import sys
import tempfile
import time
from contextlib import ExitStack, suppress
from pathlib import Path

import pytest

from bench.remote.internet import FORGETS_AFTER_S, Host, Internet, until
from kvnode.client import NotFound
from kvnode.client.sync import connect
from tests.harness.torture.namespaces import entering

pytestmark = [pytest.mark.proof, pytest.mark.needs("unshare", "nsenter", "ip", "nft"), pytest.mark.timeout(1500)]

REST_S = 2 * FORGETS_AFTER_S + 20
"""The routers would have forgotten a silent link twice, and each timeout of an ordinary link has passed."""


@pytest.fixture
def stack():
    with ExitStack() as stack:
        yield stack


@pytest.fixture
def internet(stack):
    return Internet(stack, Path(stack.enter_context(tempfile.TemporaryDirectory())))


def peers(host: Host) -> dict[str, dict]:
    with connect(host.socket) as kv:
        return {peer["name"]: peer for peer in kv.status()["peers"]}


def value(host: Host, path: str):
    with connect(host.socket) as kv, suppress(NotFound):
        return kv.get(path).value
    return None


def link_warnings(host: Host) -> list[str]:
    report = host.kv("doctor", check=False).splitlines()
    return [line for line in report if line.startswith(("warning", "error")) and " link" in line]


def log(host: Host) -> str:
    return (host.home / "node.log").read_text()


def measure(site: Host, degrees: float) -> None:
    (site.home / "sensor/reading").write_text(json.dumps({"temperature": degrees}))


def start_sensor(stack: ExitStack, site: Host, hub: Host) -> None:
    """Give a site a device on its own loopback, and an agent that the hub configures."""
    (site.home / "sensor").mkdir()
    measure(site, 4)
    command = [*entering(site.pid), sys.executable, "-m", "http.server", "--bind", "127.0.0.1", "8000"]
    quiet = {"stdout": subprocess.DEVNULL, "stderr": subprocess.DEVNULL}
    stack.callback(stack.enter_context(subprocess.Popen(command, cwd=site.home / "sensor", **quiet)).kill)
    entry = f"agent.http.{site.name}.sensor"
    with connect(hub.socket) as kv:
        kv.set(entry, {"url": "http://127.0.0.1:8000/reading", "interval": 5, "dest": f"home.{site.name}"})
        kv.set(f"{entry}.temperature", {"field": "temperature", "kind": "temperature"})
    site.start_agent("--allow", "127.0.0.1:8000")


def reaches(hub: Host, site: Host, degrees: float) -> None:
    measure(site, degrees)
    until(lambda: value(hub, f"home.{site.name}.temperature") == degrees, f"a reading of {site.name} on {hub.name}")


def test_sites_rest_behind_nat_and_outlive_a_hub(stack, internet):
    hubs = north, south = [internet.hub("north"), internet.hub("south")]
    north.found_cluster()
    south.join([north])
    barn = internet.site("barn")
    barn.join(hubs)
    cabin = internet.site("cabin")
    boat = internet.site("boat", forgets_after_s=20)
    for site in (cabin, boat):
        site.join(hubs, "--metered", f"--view=home.{site.name}", f"--view=agent.http.{site.name}")
        start_sensor(stack, site, north)
        reaches(south, site, 5)

    losses = log(cabin).count("peer lost")
    time.sleep(REST_S / 2)
    dials = internet.routers["cabin"].dials()
    time.sleep(REST_S / 2)
    assert log(cabin).count("peer lost") == losses
    assert "nothing heard" in log(boat), "its router should have forgotten the link"
    assert internet.routers["cabin"].dials() - dials <= 8, "the packets of one attempt"
    assert peers(cabin)["barn"]["state"] == "relayed"
    assert peers(north)["cabin"]["metered"]
    assert link_warnings(cabin) == link_warnings(north) == []
    assert "lost" not in north.kv("agent", "status")
    north.kv("set", "home.boat.heating", "true")
    until(lambda: value(boat, "home.boat.heating"), "a write reaches the site whose link was forgotten")

    internet.power_off(south)
    for site in (cabin, boat):
        reaches(barn, site, 6)
    until(lambda: not peers(cabin)["south"]["reachable"], "the cabin notices the dead hub")
    (warning,) = link_warnings(cabin)
    assert "no link to south" in warning

    internet.power_off(barn)
    until(lambda: not peers(cabin)["barn"]["reachable"], "the cabin notices the dead site")
    assert any("no link to barn" in warning for warning in link_warnings(cabin))

    assert "retire" not in north.kv("cluster", "remove", "cabin")
    assert value(north, "@.partial.cabin") is None
