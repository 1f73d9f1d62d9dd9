"""The devices of the house, each with a check that a person would make: does it work now?"""

from __future__ import annotations

import http.client
import json
import re
import ssl
import subprocess
import sys
import threading
import time
from collections import Counter
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

import anyio

from kvagents.modbus.serve import listening
from kvnode.client import KvError, sync
from tests.agents.knx.with_knxd import INI
from tests.failover.lan import ADDRESS, DEVICES, until
from tests.support.browser import Tab, expect, launch
from tests.support.zigbee2mqtt import CONTACT, Zigbee2Mqtt

ANSWER_S = 0.15
"""A check waits this long. The times that it measures are too long by up to this much."""
PATIENCE_S = 5.0
"""While the house has to work without a pause, a press that has no effect within this time is lost."""
HOUSE = f"""
address: {ADDRESS}
agents:
  knx: {{host: {DEVICES}}}
  modbus: {{host: "{DEVICES}:1502", interval: 0.1}}
  ocpp: {{listen: "0.0.0.0:8887", dest: home}}
  ocpp.house.car: {{id: garage}}
  notify.house.phone: {{webhook: "http://{DEVICES}:8080/", after: 10}}
values:
  home.bell: {{kind: button, knx: {{address: 3/0/1, dpt: "1.001"}}}}
  home.door: {{kind: button, set: true, knx: {{address: 1/0/1, dpt: "1.001", action: true}}}}
  home.chime: {{kind: button, set: true, knx: {{address: 1/0/2, dpt: "1.001", action: true}}}}
  home.dial: {{knx: {{address: 3/0/2, dpt: "5.010"}}}}
  home.display: {{set: true, knx: {{address: 1/0/3, dpt: "5.010"}}}}
  home.surplus: {{modbus: {{register: 0, register_type: input}}}}
  home.heater: {{set: true, modbus: {{register: 0, register_type: holding}}}}
  home.window: {{kind: switch, mqtt: {{topic: zigbee2mqtt/window, field: contact}}}}
  home.charge: {{mqtt: {{topic: zigbee2mqtt/window, field: battery}}}}
  home.gauge: {{set: true, knx: {{address: 1/0/4, dpt: "5.010"}}}}
  home.remote: {{kind: button, mqtt: {{topic: remote}}}}
  home.keypad: {{kind: button}}
  home.code: {{initial: 0}}
rules:
  remote: {{in: home, when: remote, do: {{code: {{expr: 10 * code + value}}}}}}
  odd: {{in: home, when: keypad, if: value % 2 == 1, do: {{code: {{expr: 10 * code + value}}}}}}
  even: {{in: home, when: keypad, if: value % 2 == 0, do: {{code: {{expr: 10 * code + value}}}}}}
  door: {{in: home, when: bell, do: {{door: true}}}}
  display: {{in: home, when: dial, do: {{display: {{expr: value}}}}}}
  heater: {{in: home, when: surplus, do: {{heater: {{expr: value}}}}}}
  window: {{in: home, when: window, do: {{chime: true}}}}
  gauge: {{in: home, when: charge, do: {{gauge: {{expr: value}}}}}}
"""
SKYLIGHT = 1000
"""A further register of the Modbus unit."""
VALUE_PAGE = "#/value/home.surplus"
SECRETS = 'ocpp: {garage: {password: "a-long-wallbox-password"}}\n'


def soon(check: Callable[[], Any], seconds: float = ANSWER_S, every_s: float = 0.01) -> bool:
    end = time.monotonic() + seconds
    while not check() and time.monotonic() < end:
        time.sleep(every_s)
    return bool(check())


def in_background(work: Callable[..., Any], *arguments: Any) -> None:
    threading.Thread(target=work, args=arguments, daemon=True).start()


class Knxd:
    """A real knxd, with knxtool as the bell and the door."""

    def __init__(self, folder: Path) -> None:
        socket = folder / "knxd"
        (folder / "knxd.ini").write_text(INI.format(socket=socket).replace("interface = lo", "interface = switch"))
        subprocess.Popen(["knxd", folder / "knxd.ini"], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        until(socket.exists, "knxd")
        self._url = f"local:{socket}"
        self.presses = 0
        self.writes = Counter[str]()
        self.zeros = Counter[str]()
        self.counts_zeros_apart = set[str]()
        """The addresses at which a write of 0 counts in `zeros`, and not in `writes`."""
        self._dial = 0
        self._values: dict[str, str] = {}
        in_background(self._listen)

    def _listen(self) -> None:
        command = ["stdbuf", "-oL", "knxtool", "groupsocketlisten", self._url]
        for line in subprocess.Popen(command, stdout=subprocess.PIPE, text=True).stdout:
            if line.startswith("Write"):
                address, value = line.split(" to ")[1].split(":")
                counter = self.zeros if address in self.counts_zeros_apart and value.strip() == "00" else self.writes
                counter[address] += 1
                self._values[address] = value.strip()

    def shows(self, address: str, number: int) -> bool:
        return self._values.get(address) == f"{number:02X}"

    def turn_dial(self) -> None:
        self._dial = self._dial % 255 + 1
        command = ["knxtool", "groupwrite", self._url, "3/0/2", f"{self._dial:02X}"]
        subprocess.run(command, check=True, capture_output=True)

    def drain(self) -> None:
        """Wait until all earlier presses have acted, by sending numbers along the same way.

        A number can overtake presses that wait their turn, so the last one must arrive with none beside it.
        """
        until(self._number_arrives_alone, "the last press", 2 * PATIENCE_S)

    def _number_arrives_alone(self) -> bool:
        before = self.writes["1/0/1"], self.writes["1/0/2"]
        self.turn_dial()
        until(lambda: self.shows("1/0/3", self._dial), "the display", PATIENCE_S)
        return (self.writes["1/0/1"], self.writes["1/0/2"]) == before

    def works(self, seconds: float = ANSWER_S) -> bool:
        before = self.writes["1/0/1"]
        self.presses += 1
        subprocess.run(["knxtool", "groupswrite", self._url, "3/0/1", "1"], check=True, capture_output=True)
        return soon(lambda: self.writes["1/0/1"] > before, seconds)


class Modbus:
    """A unit whose input a rule copies to its output."""

    def __init__(self) -> None:
        self.surplus = self.heater = 0
        self.skylight = [100]
        """All its positions so far."""
        in_background(anyio.run, self._serve)

    async def _serve(self) -> None:
        async with listening(DEVICES, 1502) as units:
            with units.serving(1, self):
                await anyio.sleep_forever()

    def read(self, table: Any, address: int, count: int) -> list[int]:
        if address == SKYLIGHT:
            return self.skylight[-1:]
        return [self.surplus if table.name == "INPUT" else self.heater] * count

    async def write(self, table: Any, address: int, values: list[int]) -> None:
        if address == SKYLIGHT:
            self.skylight += values
        else:
            self.heater = values[0]

    def works(self) -> bool:
        before = self.heater
        self.surplus += 1
        return soon(lambda: self.heater > before)

    def drain(self) -> None:
        until(lambda: self.heater == self.surplus, "the heater", PATIENCE_S)


class Zigbee:
    """The real Zigbee2MQTT at the house's address, with a window contact that rings a KNX chime."""

    def __init__(self, folder: Path, login: tuple[str, str], bus: Knxd) -> None:
        self.gateway = Zigbee2Mqtt(folder / "z2m", 1883, login, mqtt={"server": f"mqtt://{ADDRESS}:1883"})
        self.gateway.start()
        self._window = self.gateway.join(CONTACT, "window")
        # It ends on an unhandled error if it loses the broker just as it unsubscribes from the discovery topics.
        until(lambda: "bridge_connection_state" in (folder / "z2m/log").read_text(), "the discovery of the bridge")
        self._bus = bus
        self._is_open = False
        self._charge = 0

    def report_charge(self) -> None:
        self._charge = self._charge % 99 + 1
        self._window.report("genPowerCfg", batteryPercentageRemaining=2 * self._charge)

    def drain(self) -> None:
        """Wait until all earlier moves of the window have reached the KNX agent. :meth:`Knxd.drain` awaits the rest."""
        self.report_charge()
        until(lambda: self._bus.shows("1/0/4", self._charge), "the gauge", PATIENCE_S)

    def is_shown_at(self, node: str) -> bool:
        """Return True if a node has the contact's last state."""
        with sync.connect(node) as client:
            shown = client.get("home.charge").value, client.get("home.window").value
        return shown == (self._charge, not self._is_open)

    def works(self) -> bool:
        before = self._bus.writes["1/0/2"]
        self._is_open = not self._is_open
        self._window.sense(self._is_open)
        return soon(lambda: self._bus.writes["1/0/2"] > before)


class Wallbox:
    """A simulated wallbox that knows only the house's address. `node` takes the commands."""

    def __init__(self, secrets: Path) -> None:
        words = ["--host", ADDRESS, "--house", "--secrets", secrets]
        command = [sys.executable, "-m", "kvagents.ocpp.simulated", *words]
        self.process = subprocess.Popen(command, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
        self.node = ""
        self._limit = 6

    def works(self) -> bool:
        self._limit = 6 + (self._limit - 5) % 10
        with suppress(KvError), sync.connect(self.node) as client:
            return str(client.command("home.car.limit", self._limit, timeout=3 * ANSWER_S).outcome) == "done"
        return False


class Browser:
    """A real Chromium that logs in once, and keeps the page of the Modbus input open. Nobody touches it."""

    def __init__(self, token: str, unit: Modbus) -> None:
        self._unit = unit
        self._awaited = 0
        self._stack = ExitStack()
        self._thread = ThreadPoolExecutor(1)  # Playwright stays on one thread
        self._thread.submit(self._open, token).result()

    def _open(self, token: str) -> None:
        context = self._stack.enter_context(launch(ADDRESS)).new_context(ignore_https_errors=True, locale="en-GB")
        self._tab = Tab(context.new_page(), f"https://{ADDRESS}:27580/")
        self._tab.open(f"#login=owner:{token}")
        self._tab.open(VALUE_PAGE)

    def works(self) -> bool:
        """Return True once it shows a number that the unit has had since the last success, without being reloaded."""
        self._unit.surplus += 1
        self._awaited = self._awaited or self._unit.surplus
        if not soon(lambda: self._thread.submit(self._shown).result() >= self._awaited, every_s=0.05):
            return False
        self._awaited = 0
        return True

    def _shown(self) -> int:
        found = re.search(r"\d+", "".join(self._tab.page.locator(".hero").all_inner_texts()).replace(",", ""))
        return int(found[0]) if found else 0

    def expect_on_nodes_page(self, *texts: str) -> None:
        def look() -> None:
            page = self._tab.open("#/nodes")
            for text in texts:
                expect(page.locator("main")).to_contain_text(text)
            self._tab.open(VALUE_PAGE)

        self._thread.submit(look).result()

    def close(self) -> None:
        self._thread.submit(self._stack.close).result()


class Api:
    """A client that logs in once, and then insists on its cookie and on the first certificate."""

    def __init__(self, token: str) -> None:
        self._context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        self._context.check_hostname = False
        self._context.load_verify_locations(cadata=ssl.get_server_certificate((ADDRESS, 27580)))
        self._context.verify_flags |= ssl.VERIFY_X509_PARTIAL_CHAIN
        self._headers = {"Content-Type": "application/json"}
        self.tap_count = 0
        reply = self._ask("POST", "session", json.dumps({"user": "owner", "password": token}), 30)
        self._headers["Cookie"] = reply.getheader("Set-Cookie").partition(";")[0]

    def _ask(self, method: str, route: str, body: str | None, seconds: float) -> http.client.HTTPResponse:
        connection = http.client.HTTPSConnection(ADDRESS, 27580, timeout=seconds, context=self._context)
        connection.request(method, f"/api/v1/{route}", body, self._headers)
        return connection.getresponse()

    def taps(self) -> bool:
        """Return True if a command, as the page sends it, reaches its device."""
        self.tap_count += 1
        with suppress(OSError, http.client.HTTPException):
            return self._ask("POST", "commands/home.gauge", "0", 3 * ANSWER_S).status == 200
        return False

    def expect_login(self) -> None:
        assert self._ask("GET", "status", None, 30).status == 200, "the page asks for a new login"


class Phone:
    """A webhook that keeps its messages."""

    def __init__(self) -> None:
        messages = self.messages = []

        class Handler(BaseHTTPRequestHandler):
            def do_POST(self) -> None:
                sent = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
                messages.append(f"{sent['title']}: {sent['message']}")
                self.send_response(204)
                self.end_headers()

            def log_message(self, *_: Any) -> None:
                pass

        in_background(ThreadingHTTPServer((DEVICES, 8080), Handler).serve_forever)
