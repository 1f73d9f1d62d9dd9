"""A real knxd and a real Mosquitto, each with a record of who has written what. They need a network of their own."""

from __future__ import annotations

import re
import subprocess
import threading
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
        self.sent: list[tuple[str, str]] = []
        """The sender and the address of each write and each answer."""
        self.readers: list[str] = []
        """The tunnels, in the order in which they first asked for a state."""
        listener = _start(stack, "stdbuf", "-oL", "knxtool", "groupsocketlisten", self._url, stdout=subprocess.PIPE)
        thread = threading.Thread(target=self._act, args=[listener.stdout])
        thread.start()
        stack.callback(thread.join)
        stack.callback(listener.kill)

    def _act(self, lines: Any) -> None:
        for line in lines:
            verb, sender, address, data = re.match(r"(\w+) from (\S+) to ([\d/]+):? ?(\w*)", line).groups()
            if verb == "Read":
                if sender not in self.readers:
                    self.readers.append(sender)
                self.say(address, self._values[address], "response")
                continue
            if sender in self.readers:
                self.sent.append((sender, address))
            if address == "1/0/2":
                self.say("1/1/2", int(data, 16))
            if address.startswith("1/0/"):
                self.say("1/1/1", int(data != "00"))

    def say(self, address: str, value: int, verb: str = "write") -> None:
        self._values[address] = value
        tool = f"group{verb}" if address == "1/1/2" else f"groups{verb}"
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
