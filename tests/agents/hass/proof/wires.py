"""A real knxd and a real Mosquitto, each with a record of who has written what. They need a network of their own."""

from __future__ import annotations

import re
import subprocess
import threading
from collections import Counter
from contextlib import ExitStack
from pathlib import Path
from typing import Any

from tests.agents.knx.with_knxd import INI
from tests.support.nodes import wait_for

MOSQUITTO_PORT = 1884


def _start(stack: ExitStack, *command: Any, **options: Any) -> subprocess.Popen[str]:
    process = stack.enter_context(subprocess.Popen(command, text=True, **options))
    stack.callback(process.kill)
    return process


class KnxBus:
    """Keys at 2/0/N, and a dimmer that is set at 1/0/N and reports at 1/1/N."""

    def __init__(self, stack: ExitStack, folder: Path) -> None:
        socket = folder / "knxd"
        (folder / "knxd.ini").write_text(INI.format(socket=socket))
        _start(stack, "knxd", folder / "knxd.ini")
        wait_for(socket.exists, "knxd")
        self._url = f"local:{socket}"
        self._values = {"1/1/1": 0, "1/1/2": 0} | {f"2/0/{number}": 0 for number in range(1, 20)}
        self._home_assistant = ""
        """The first member of the bus that asks for a state."""
        self._heard = Counter[str]()
        self._said = Counter[str]()
        self._lock = threading.Lock()
        listener = _start(stack, "stdbuf", "-oL", "knxtool", "groupsocketlisten", self._url, stdout=subprocess.PIPE)
        thread = threading.Thread(target=self._act, args=[listener.stdout])
        thread.start()
        stack.callback(thread.join)
        stack.callback(listener.kill)

    def _act(self, lines: Any) -> None:
        for line in lines:
            verb, sender, address, data = re.match(r"(\w+) from (\S+) to ([\d/]+):? ?(\w*)", line).groups()
            if verb == "Read":
                self._home_assistant = self._home_assistant or sender
                self.say(address, self._values[address])
                continue
            with self._lock:
                self._heard[address] += sender != self._home_assistant
            if address == "1/0/2":
                self.say("1/1/2", int(data, 16))
            if address.startswith("1/0/"):
                self.say("1/1/1", int(data != "00"))

    def third_party(self) -> list[str]:
        """Return the address of each write and answer that came neither from a device nor from Home Assistant."""
        with self._lock:
            return list((self._heard - self._said).elements())

    def say(self, address: str, value: int) -> None:
        self._values[address] = value
        with self._lock:
            self._said[address] += 1
        tool = "groupwrite" if address == "1/1/2" else "groupswrite"
        subprocess.run(["knxtool", tool, self._url, address, f"{value:x}"], check=True, capture_output=True)


class Mosquitto:
    """The broker of the old house."""

    def __init__(self, stack: ExitStack, folder: Path) -> None:
        self._log = folder / "mosquitto.log"
        settings = f"listener {MOSQUITTO_PORT} 127.0.0.1\nallow_anonymous true\nlog_type all\n"
        (folder / "mosquitto.conf").write_text(settings)
        _start(stack, "mosquitto", "-c", folder / "mosquitto.conf", stderr=stack.enter_context(self._log.open("w")))
        wait_for(lambda: " running" in self._log.read_text(), "Mosquitto")

    def published(self) -> list[tuple[str, str]]:
        """Return the client and the topic of each message."""
        return re.findall(r"Received PUBLISH from (\S+) \(.*?'(.*)'", self._log.read_text())
