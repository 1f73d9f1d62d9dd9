"""Five lamps, each behind the real program of its bus. A lamp can work, refuse commands, or be absent."""

from __future__ import annotations

import json
import subprocess
import sys
import threading
import time
from abc import ABC, abstractmethod
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path
from typing import Any, ClassVar

import paho.mqtt.client as paho

from kvagents.onewire.model import Rom
from kvagents.onewire.simulated.chips_io import Switch2
from kvagents.onewire.simulated.ha7e import Ha7e
from kvagents.onewire.simulated.serial import AdapterPty
from kvagents.onewire.testing.owserver import RealOwserver
from kvnode.client import sync
from kvnode.testing.processes import environment, free_port
from tests.agents.gpio.proof import guest
from tests.agents.gpio.proof.test_kernel import ENV
from tests.agents.knx.with_knxd import INI

HERE = Path(__file__).parent
PATIENCE_S = 120.0
WORKING, REFUSING, ABSENT = "working", "refusing", "absent"


def until(find: Callable[[], Any], wanted: Any, what: str, patience_s: float = PATIENCE_S) -> None:
    deadline = time.monotonic() + patience_s
    while (found := find()) != wanted:
        assert time.monotonic() < deadline, f"{what}: {found!r}, not {wanted!r}"
        time.sleep(0.2)


def spawn(stack: ExitStack, *command: str, **options: Any) -> subprocess.Popen[Any]:
    process = stack.enter_context(subprocess.Popen(command, **options))
    stack.callback(process.kill)
    return process


class Lamp(ABC):
    """The lamp ``home.KIND.lamp``, with the agent that connects it to `node`."""

    kind: ClassVar[str]
    quality_when_refusing: ClassVar[str] = "fresh"

    def __init__(self, stack: ExitStack, folder: Path, node: str) -> None:
        self.stack, self.folder, self.node = stack, folder, node
        self.path = f"home.{self.kind}.lamp"
        self.point = {"dest": self.path, "src": True, "kind": "light", "command_age": 10}
        self.mode = WORKING

    @abstractmethod
    def start(self) -> dict[str, Any]:
        """Start the device, and return the agent's entries by their path below its own."""

    def start_agent(self) -> None:
        log = self.stack.enter_context((self.folder / f"{self.kind}.log").open("ab"))
        command = ["agent", "run", self.kind, "house", "--node", self.node, "--data", str(self.folder / self.kind)]
        spawn(self.stack, sys.executable, "-m", "kvnode", *command, env=environment(), stdout=log, stderr=log)

    @abstractmethod
    def is_on(self) -> bool: ...

    def become(self, mode: str) -> None:
        self.mode = mode


class Knx(Lamp):
    """An actuator made of knxtool, on knxd. It reports its state after each telegram."""

    kind = "knx"

    def start(self) -> dict[str, Any]:
        self._socket, self._is_on = self.folder / "knxd", False
        (self.folder / "knxd.ini").write_text(INI.format(socket=self._socket))
        self._start_bus()
        lamp = {"address": "1/0/1", "state_address": "1/1/1", **self.point}
        return {"": {"host": "127.0.0.1", "local_ip": "127.0.0.1"}, ".lamp": lamp}

    def _start_bus(self) -> None:
        self._socket.unlink(missing_ok=True)
        self._bus = spawn(self.stack, "knxd", str(self.folder / "knxd.ini"))
        until(self._socket.exists, True, "knxd")
        listen = ["stdbuf", "-oL", "knxtool", "groupsocketlisten", f"local:{self._socket}"]
        listener = spawn(self.stack, *listen, stdout=subprocess.PIPE, text=True)
        threading.Thread(target=self._act, args=(listener.stdout,), daemon=True).start()

    def _act(self, lines: Any) -> None:
        for line in lines:
            if line.startswith("Write") and "to 1/0/1" in line and self.mode == WORKING:
                self._is_on = line.split()[-1] == "01"
            if "to 1/0/1" in line or (line.startswith("Read") and "to 1/1/1" in line):
                report = ["knxtool", "groupswrite", f"local:{self._socket}", "1/1/1", str(int(self._is_on))]
                subprocess.run(report, capture_output=True, check=False)

    def is_on(self) -> bool:
        return self._is_on

    def become(self, mode: str) -> None:
        if mode == ABSENT:
            self._bus.kill()
        elif self.mode == ABSENT:
            self._start_bus()
        self.mode = mode


class Mqtt(Lamp):
    """A paho client of mosquitto, which the agent bridges."""

    kind = "mqtt"

    def start(self) -> dict[str, Any]:
        self._port, self._is_on = free_port(), False
        (self.folder / "mosquitto.conf").write_text(f"listener {self._port} 127.0.0.1\nallow_anonymous true\n")
        self._start_broker()
        self._client = paho.Client(paho.CallbackAPIVersion.VERSION2)
        self._client.on_connect = lambda client, *_: (client.subscribe("z/lamp/set"), self._report())
        self._client.on_message = self._hear
        self._client.reconnect_delay_set(1, 1)
        self._client.connect_async("127.0.0.1", self._port)
        self._client.loop_start()
        self.stack.callback(self._client.loop_stop)
        self.stack.callback(self._client.disconnect)
        topics = {"topic": "z/lamp", "field": "state", "command_topic": "z/lamp/set", "command_field": "state"}
        return {
            ".garden": {"bridge": f"127.0.0.1:{self._port}", "topics": ["z/# both 1"]},
            ".lamp": {**topics, "table": {"ON": True, "OFF": False}, **self.point},
        }

    def _start_broker(self) -> None:
        conf = str(self.folder / "mosquitto.conf")
        self._broker = spawn(self.stack, "mosquitto", "-c", conf, stderr=subprocess.DEVNULL)

    def _hear(self, client: Any, data: Any, message: Any) -> None:
        if self.mode == WORKING:
            self._is_on = json.loads(message.payload)["state"] == "ON"
        self._report()

    def _report(self) -> None:
        state = {"state": "ON" if self._is_on else "OFF", "seen": time.time()}
        self._client.publish("z/lamp", json.dumps(state), qos=1, retain=True)

    def is_on(self) -> bool:
        return self._is_on

    def become(self, mode: str) -> None:
        if mode == ABSENT:
            self._broker.kill()
        elif self.mode == ABSENT:
            self._start_broker()
        self.mode = mode


class Modbus(Lamp):
    """A coil of a unit on libmodbus, which refuses writes while a file exists."""

    kind = "modbus"

    def start(self) -> dict[str, Any]:
        self._program, self._port = self.folder / "relay", free_port()
        self._lock, self._state = self.folder / "relay.locked", self.folder / "relay.state"
        build = ["gcc", "-I/usr/include/modbus", "-o", str(self._program), str(HERE / "relay.c"), "-lmodbus"]
        subprocess.run(build, check=True, timeout=60)
        self._start_unit()
        lamp = {"register": 0, "register_type": "coil", "interval": 1, **self.point}
        return {"": {"host": f"127.0.0.1:{self._port}"}, ".lamp": lamp}

    def _start_unit(self) -> None:
        self._unit = spawn(self.stack, str(self._program), str(self._port), str(self._lock), str(self._state))

    def is_on(self) -> bool:
        return self._state.exists()

    def become(self, mode: str) -> None:
        self._lock.touch() if mode == REFUSING else self._lock.unlink(missing_ok=True)
        if mode == ABSENT:
            self._unit.kill()
        elif self.mode == ABSENT:
            self._start_unit()
        self.mode = mode


class _Sticky(Switch2):
    is_stuck = False

    def set_outputs(self, outputs: int) -> None:
        if not self.is_stuck:
            super().set_outputs(outputs)


class OneWire(Lamp):
    """A DS2413 behind owserver, on an emulated bus master."""

    kind = "onewire"

    def start(self) -> dict[str, Any]:
        self._chip = _Sticky(Rom.parse("3A.67452301EF11"))
        self._adapter = Ha7e([self._chip])
        pty = self.stack.enter_context(AdapterPty(self._adapter))
        server = self.stack.enter_context(RealOwserver([f"--HA7E={pty.path}"], free_port()))
        lamp = {"device": str(self._chip.rom), "attr": "PIO.B", **self.point}
        return {"": {"server": f"127.0.0.1:{server.port}", "interval": 1, "rescan": 2}, ".lamp": lamp}

    def is_on(self) -> bool:
        return not self._chip.outputs & 0b10

    def become(self, mode: str) -> None:
        self._chip.is_stuck = mode == REFUSING
        if mode == ABSENT:
            self._adapter.unplug(self._chip.rom)
        elif self.mode == ABSENT:
            self._adapter.plug(self._chip)
        self.mode = mode


class Gpio(Lamp):
    """A line of the kernel's gpio-sim. Chip and agent run in a virtual machine; see ``in_guest.py``."""

    kind = "gpio"
    quality_when_refusing = "lost"  # the only way for a line to refuse is to be held by another program

    def start(self) -> dict[str, Any]:
        self._kv = self.stack.enter_context(sync.connect(self.node))
        self._kv.set("rig.mode", WORKING)
        return {"": {"chip": "test-0"}, ".lamp": {"line": "relay", "mode": "write", **self.point}}

    def start_agent(self) -> None:
        node = f"{guest.HOST}:{self.node.rpartition(':')[2]}"
        command = [sys.executable, "-m", "tests.integration.points.in_guest", node]

        def run() -> None:
            _, output = guest.run(command, ENV, self.folder / "guest", timeout_s=1700, has_network=True)
            (self.folder / "gpio.log").write_text(output)

        machine = threading.Thread(target=run)
        machine.start()
        self.stack.callback(machine.join)
        self.stack.callback(self._kv.set, "rig.mode", "off")

    def is_on(self) -> bool:
        return self._kv.point("rig.level").reading.value

    def become(self, mode: str) -> None:
        def has_started() -> bool:
            status, rig = (self._kv.get(path).value for path in ("@.status.agent.gpio.house", "rig.agent"))
            return rig == {"mode": mode, "pid": status["pid"]} and bool(status["down"]) == (mode != WORKING)

        self._kv.set("rig.mode", mode)
        until(has_started, True, f"the GPIO agent, {mode}", 600)
        self.mode = mode


LAMPS = (Knx, Mqtt, Modbus, OneWire, Gpio)
