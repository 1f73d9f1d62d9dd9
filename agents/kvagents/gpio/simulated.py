"""``kv agent simulate gpio --port 21617``: a GPIO chip without hardware.

Its relay closes the line ``contact``, and ``meter`` gives two pulses a second. Agents and commands reach it as the chip
``sim:HOST:PORT``. As on a Raspberry Pi, every line starts as an input that is weakly pulled down, and an output keeps
its level when it is released.
"""

from __future__ import annotations

import errno
import json
import sys
import time
from collections.abc import AsyncGenerator, Callable, Mapping, Sequence
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from functools import partial
from typing import Any, Final

import anyio
from anyio.abc import ByteStream, SocketAttribute, TaskGroup
from anyio.streams.buffered import BufferedByteReceiveStream

from kvagents.framework.cli.simulator import announce, run_simulator, simulator_parser
from kvagents.framework.running.process import until_signal
from kvagents.gpio.chip import POLLED, Settings
from kvagents.gpio.remote import BROKEN, MAX_LINE

NAMES: Final = ("button", "contact", "relay", "meter", "valve", "", "", "")
PULSE_S: Final = 0.25
BOUNCES: Final = 2
"""How often a bouncing contact falls back before it rests."""
Hear = Callable[[dict[str, Any]], None]


@dataclass(slots=True)
class _Line:
    """A line. `level` is the physical level, and `seen` the debounced one.

    `outside` is the level that external hardware applies, if any. `idle` is the level without it, as the bias gives it.
    """

    name: str
    level: bool = False
    seen: bool = False
    outside: bool | None = None
    idle: bool = False
    is_output: bool = False
    owner: Hear | None = None
    user: str = ""
    settings: Settings = field(default_factory=Settings)
    edges: int = 0
    changes: int = 0


class SimulatedChip:
    """A simulated chip. `wires` maps outputs to the inputs that they drive, and `clock` timestamps edges.

    With `bounces`, those inputs hang on a relay's contact, which falls back that often at each change.
    """

    def __init__(
        self,
        names: Sequence[str] = NAMES,
        wires: Mapping[int, int] | None = None,
        clock: Callable[[], float] = time.monotonic,
        bounces: int = 0,
    ) -> None:
        self._bounces: Final = bounces
        self._lines: Final = [_Line(name) for name in names]
        self._wires: Final = dict(wires or {})
        self._clock: Final = clock
        self.tasks: TaskGroup | None = None
        """The task group for debounce timers."""
        self.is_silent = False
        """True for an expander that has stopped answering. The kernel still lists its lines."""
        self.has_interrupt = True
        """False for an expander whose INT pin is not declared. The kernel then neither detects edges nor debounces."""

    # -- external hardware -------------------------------------------------------------------------------------

    def pull(self, number: int, level: bool, bounces: int = 0) -> None:
        """Give an input this level. On the way, it falls back `bounces` times."""
        line = self._lines[number]
        line.outside = level
        if line.level != level:
            for passing in (level, not level) * bounces:
                self._change(number, passing)
        self._change(number, level)

    def override(self, number: int, level: bool) -> None:
        """Set an output behind the kernel's back, as ``pinctrl`` and ``i2cset`` do."""
        self._lines[number].level = level

    def power_on(self) -> None:
        """Return to the state after a boot. No client may be connected."""
        self.is_silent = False
        for number, line in enumerate(self._lines):
            outside = None if number in self._wires.values() else line.outside
            self._lines[number] = _Line(line.name, level=bool(outside), seen=bool(outside), outside=outside)

    def _change(self, number: int, level: bool) -> None:
        line = self._lines[number]
        if line.level == level or line.is_output:
            return
        line.level = level
        line.changes += 1
        if line.settings.debounce_s and self.tasks is not None:
            self.tasks.start_soon(self._settle, line, line.changes, number)
        else:
            self._see(line, number)

    def level(self, number: int) -> bool:
        """Return the physical level of a line."""
        return self._lines[number].level

    async def _settle(self, line: _Line, change: int, number: int) -> None:
        await anyio.sleep(line.settings.debounce_s)
        if line.changes == change:
            self._see(line, number)

    def _see(self, line: _Line, number: int) -> None:
        if line.seen == line.level:
            return
        line.seen = line.level
        active = line.level != line.settings.active_low
        if (
            self.is_silent
            or line.owner is None
            or line.settings.edges not in ("both", "rising" if active else "falling")
        ):
            return
        line.edges += 1
        line.owner({"edge": number, "active": active, "time": self._clock(), "number": line.edges})

    # -- clients -----------------------------------------------------------------------------------------------

    def answer(self, owner: Hear, asked: Mapping[str, Any]) -> Any:
        """Handle a client's request. Raises OSError, as the kernel would."""
        if asked["do"] == "lines":
            return [
                {
                    "number": number,
                    "name": line.name,
                    "is_output": line.is_output,
                    "active_low": line.settings.active_low,
                    "used_by": line.user,
                }
                for number, line in enumerate(self._lines)
            ]
        number = asked["line"]
        if not 0 <= number < len(self._lines):
            raise OSError(errno.EINVAL, f"there is no line {number}")
        line = self._lines[number]
        if asked["do"] == "pull":
            return self.pull(number, asked["level"])
        if asked["do"] == "request":
            return self._request(line, owner, Settings(**asked["settings"]), asked["user"])
        if line.owner is not owner:
            raise OSError(errno.EPERM, f"line {number} was not requested")
        if asked["do"] == "release":
            line.owner, line.user = None, ""
        elif self.is_silent:
            raise OSError(errno.EIO, "Input/output error")
        elif asked["do"] == "get":
            return (line.level if line.is_output else line.seen) != line.settings.active_low
        elif asked["do"] == "set":
            line.is_output, line.level = True, asked["active"] != line.settings.active_low
            if number in self._wires:
                self.pull(self._wires[number], line.level, self._bounces)
        return None

    def _request(self, line: _Line, owner: Hear, settings: Settings, user: str) -> None:
        if line.owner is not None:
            raise OSError(errno.EBUSY, "Device or resource busy")
        needs_interrupt = settings.edges not in ("none", POLLED) or settings.debounce_s > 0
        if needs_interrupt and not settings.is_output and not self.has_interrupt:
            raise OSError(errno.ENXIO, "No such device or address")
        line.owner, line.user, line.settings, line.edges = owner, user, settings, 0
        if not settings.is_output and (settings.edges != "none" or settings.bias is not None):
            if settings.bias in ("up", "down"):
                line.idle = settings.bias == "up"
            line.is_output = False
            line.level = line.idle if line.outside is None else line.outside
            line.seen = line.level

    def leave(self, owner: Hear) -> None:
        """Handle a client's disconnect. The lines keep their levels."""
        for line in self._lines:
            if line.owner is owner:
                line.owner, line.user = None, ""


async def serve(chip: SimulatedChip, stream: ByteStream) -> None:
    """Serve one client until it disconnects."""
    send, receive = anyio.create_memory_object_stream[dict[str, Any]](100_000)
    hear: Hear = send.send_nowait
    try:
        async with stream, anyio.create_task_group() as tasks:
            tasks.start_soon(_pass_on, receive, stream)
            buffered = BufferedByteReceiveStream(stream)
            try:
                while True:
                    asked = json.loads(await buffered.receive_until(b"\n", MAX_LINE))
                    try:
                        hear({"id": asked["id"], "value": chip.answer(hear, asked)})
                    except OSError as error:
                        code = errno.errorcode[error.errno or errno.EIO]
                        hear({"id": asked["id"], "error": code, "text": error.strerror})
            except BROKEN:
                tasks.cancel_scope.cancel()
    finally:
        chip.leave(hear)
        send.close()


async def _pass_on(messages: Any, stream: ByteStream) -> None:
    with messages:
        try:
            async for what in messages:
                await stream.send(json.dumps(what).encode() + b"\n")
        except BROKEN:
            pass


@asynccontextmanager
async def serving(chip: SimulatedChip, host: str, port: int) -> AsyncGenerator[int]:
    """Serve a chip for the duration of the block, yielding the port."""
    listener = await anyio.create_tcp_listener(local_host=host, local_port=port)
    async with listener, anyio.create_task_group() as tasks:
        chip.tasks = tasks
        tasks.start_soon(listener.serve, partial(serve, chip))
        yield listener.extra(SocketAttribute.local_port)
        tasks.cancel_scope.cancel()


async def _pulses(chip: SimulatedChip) -> None:
    while True:
        for level in (True, False):
            chip.pull(NAMES.index("meter"), level)
            await anyio.sleep(PULSE_S)


async def _run(host: str, port: int, *, bounces: int = 0) -> None:
    chip = SimulatedChip(wires={NAMES.index("relay"): NAMES.index("contact")}, bounces=bounces)
    async with serving(chip, host, port) as port, until_signal() as tasks:
        tasks.start_soon(_pulses, chip)
        announce(f"simulated chip sim:{host}:{port}, {len(NAMES)} lines")


def main(argv: Sequence[str] | None = None) -> int:
    """Serve until interrupted, and return the exit status."""
    parser = simulator_parser("gpio", "A simulated GPIO chip.", 21617)
    parser.add_argument("--bounce", action="store_true", help="let the relay's contact bounce")
    args = parser.parse_args(argv)
    return run_simulator(partial(_run, bounces=BOUNCES if args.bounce else 0), args)


if __name__ == "__main__":
    sys.exit(main())
