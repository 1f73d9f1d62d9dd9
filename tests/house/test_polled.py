"""The manual's polled driver, as a plug-in in a real house. Its box also wants a password."""

from __future__ import annotations

import re
import socketserver
import threading
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.support.houses import RealHouse, real_house

__all__ = ["real_house"]
pytestmark = [pytest.mark.integration, pytest.mark.cold_start, pytest.mark.timeout(400)]
PAGE = (Path(__file__).parents[2] / "docs/how-to/write-an-agent.md").read_text(encoding="utf-8")
DRIVER = re.search(r"```python\n(.*?)```", PAGE, re.DOTALL)[1]
HOUSE = re.search(r"```text\n(agents:\n  valves.*?)```", PAGE, re.DOTALL)[1]
SECRETS, PASSWORD = re.search(r"`(valves: .*)` in `secrets.yaml`, the password is `(.*)`", PAGE).groups()


class Box(socketserver.StreamRequestHandler):
    def handle(self) -> None:
        password, _, channel, *value = self.rfile.readline().decode().split()
        if password != "sesame":
            return
        if value:
            self.server.channels[channel] = value[0]
        self.wfile.write(f"{self.server.channels[channel]}\n".encode())


@pytest.fixture
def box() -> Iterator[socketserver.TCPServer]:
    with socketserver.TCPServer(("127.0.0.1", 0), Box) as server:
        server.channels = {"3": "12"}
        thread = threading.Thread(target=server.serve_forever)
        thread.start()
        yield server
        server.shutdown()
        thread.join()


def test_it_is_read_commanded_and_made_safe(real_house: RealHouse, box, tmp_path: Path) -> None:
    assert len(DRIVER.splitlines()) < 60
    (tmp_path / "valves.py").write_text(
        DRIVER.replace("    async with", f"    request = {PASSWORD} + ' ' + request\n    async with")
    )
    house, port = real_house, box.server_address[1]
    house.kv("plugins", "add", tmp_path / "valves.py")
    house.write(HOUSE.replace("      channel: 3\n", ""))
    assert "channel: this attribute is required" in house.kv("plan", ".", code=2)
    house.write(HOUSE.replace("box.lan", f"127.0.0.1\n    port: {port}").replace("interval: 10", "interval: 0.2"))
    house.write(SECRETS.replace("box.lan", "unused.lan: stray, 127.0.0.1"), "secrets.yaml")
    (house.folder / "secrets.yaml").chmod(0o600)
    assert "secrets.yaml: line 1: valves: expected a map" in house.kv("plan", ".", code=2)
    with house.up():  # the stray secret does not keep the house from starting
        house.until("home.bath.valve", 12)
        house.kv("set", "home.bath.valve", "40")
        assert box.channels == {"3": "40.0"}
        box.channels["3"] = "garbage"
        house.until("@.errors.valves.house.home-bath-valve", lambda error: error["code"] == "bad_value")
        box.channels["3"] = "41"
        house.until("home.bath.valve", 41)
    assert box.channels == {"3": "0.0"}
