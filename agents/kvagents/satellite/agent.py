"""The satellite agent: microcontrollers on serial ports or TCP."""

from __future__ import annotations

from collections.abc import AsyncGenerator, Iterable
from contextlib import AbstractAsyncContextManager, asynccontextmanager, closing
from typing import Any, ClassVar

from kvagents.framework import (
    AgentKind,
    Config,
    Connection,
    Failed,
    Input,
    Link,
    Machine,
    Option,
    Output,
    Plan,
    Role,
    Tie,
    Withheld,
    checker_for,
    path_text,
)
from kvagents.satellite.binding import Binding
from kvagents.satellite.cable import Cable
from kvagents.satellite.config import TCP, Board, plan_boards
from kvagents.satellite.listener import PORT, host_and_port, listening
from kvnode.core.path import Path
from kvnode.service.needs import DeviceFile, Need


class Satellite(AgentKind[Board]):
    """Agent kind ``satellite``. A binding is a board. The lock on a serial port keeps other agents off it."""

    kind: ClassVar[str] = "satellite"
    is_named_after_host: ClassVar[bool] = True
    summary: ClassVar[str] = "ESP32 and RP2040 boards running MicroPython"
    role = Role.DRIVER
    tie = Tie.HOST
    may_write = ("@.console.satellite.{name}.#",)
    options: ClassVar[tuple[Option, ...]] = (
        Option("dest", "PATH", "write values below this path", path_text),
        Option("listen", "HOST[:PORT]", f"accept boards over TCP (default port {PORT})", host_and_port, local=True),
    )
    schema: ClassVar[str | None] = "agent-satellite"
    devices: ClassVar[tuple[str, ...]] = ("serial",)

    def plan(self, config: Config) -> Plan[Board]:
        """The boards that the entries describe."""
        return plan_boards(config, checker_for("agent-satellite"))

    def flows(self, spec: Board) -> Iterable[Input | Output | None]:
        """The values of all channels."""
        return [flow for channel in spec.channels for flow in (channel.input, channel.output)]

    def needs(self, spec: Board) -> Iterable[Need]:
        """The board's serial port."""
        return () if spec.port == TCP else [DeviceFile("serial", spec.port)]

    def connection(self, spec: Board) -> Connection:
        """A port stays open when entries change, because opening it resets many boards."""
        if spec.port == TCP:
            return Connection(Path((*spec.path[:3], "@listen")), TCP)
        return Connection(spec.path, (spec.port, spec.baud))

    def open_with(self, connection: Connection, machine: Machine) -> AbstractAsyncContextManager[Any]:
        """Provide a serial port, or start listening."""
        if isinstance(connection.spec, tuple):
            return _serial(*connection.spec)
        if "listen" not in machine.options:
            raise Failed("listen", "boards on TCP need an agent that listens; start it with --listen 0.0.0.0")
        return listening(machine.options["listen"])

    def output_address(self, spec: Board, output: Output) -> None:
        """A board resets its outputs for a new configuration, and is then sent their values again."""

    def in_trial(self, path: Path, spec: Board) -> Withheld:
        """Leave the boards alone."""
        return Withheld("a board sets its outputs as soon as it gets its configuration")

    async def run(self, path: Path, spec: Board, link: Link) -> None:
        """Keep a board connected."""
        await Binding(link, spec).run()


@asynccontextmanager
async def _serial(device: str, baud: int) -> AsyncGenerator[Cable]:
    with closing(Cable(device, baud)) as cable:
        yield cable
