"""The GPIO agent: reads, counts and sets lines of a chip."""

from __future__ import annotations

import os
from collections.abc import AsyncGenerator, Iterable, Mapping
from contextlib import AbstractAsyncContextManager, asynccontextmanager
from dataclasses import replace
from typing import Any, ClassVar, Final, Literal

import anyio
from anyio.abc import TaskGroup

from kvagents.framework import (
    AgentKind,
    AttributeProblem,
    Config,
    Connection,
    Input,
    Link,
    Option,
    Output,
    Plan,
    Problem,
    Role,
    Tie,
    Withheld,
    checker_for,
    path_text,
    plan_bindings,
)
from kvagents.framework.toolbox.counter import Totals
from kvagents.gpio.backends import SIMULATED, ambiguous_chip, missing_chip, open_chip
from kvagents.gpio.chip import Chip, GpioLine, find, translating_errors
from kvagents.gpio.config import OUTPUTS, Pin, read_pin
from kvagents.gpio.polled_line import LEVEL_POLL_S, PULSE_POLL_S, request_line
from kvagents.gpio.sensing import count, press, read
from kvagents.gpio.switching import Timed, define_level, write
from kvnode.core.path import Path
from kvnode.service.needs import DeviceFile, Need

HINT = '{"chip": "pinctrl-rp1"}, and below it {"line": 17, "mode": "read", "dest": "home.door"}'
LOOK_S: Final = 5.0
"""The interval at which levels are read, besides their edges."""


class Gpio(AgentKind[Pin]):
    """Agent kind ``gpio``.

    A binding is a line, and the lines of a chip share one connection. The kernel ensures exclusive access to a line.
    """

    kind: ClassVar[str] = "gpio"
    is_named_after_host: ClassVar[bool] = True
    summary: ClassVar[str] = "GPIO pins of a Raspberry Pi or another board"
    role = Role.DRIVER
    tie = Tie.HOST
    options: ClassVar[tuple[Option, ...]] = (
        Option("chip", "CHIP", "label or device of the chip, such as pinctrl-rp1", check=missing_chip),
        Option("dest", "PATH", "write values below this path", path_text),
    )
    schema: ClassVar[str | None] = "agent-gpio"
    devices: ClassVar[tuple[str, ...]] = ("gpio",)

    def __init__(self, look_s: float = LOOK_S) -> None:
        self._look_s = look_s
        self._totals = Totals()

    def plan(self, config: Config) -> Plan[Pin]:
        """Turn the configuration entries into bindings."""
        return plan_bindings(config, checker_for("agent-gpio"), read_pin, HINT)

    async def prepare(self, config: Config, plan: Plan[Pin], link: Link, tasks: TaskGroup) -> Plan[Pin]:
        """Warn of each label that several chips of this host have."""
        chips = {pin.chip_path: pin.chip for pin in plan.bindings.values()}
        texts = {name: ambiguous_chip(name) for name in set(chips.values())}
        warnings = [
            Problem(path, texts[name], "chip", "same_label", is_warning=True)
            for path, name in chips.items()
            if texts[name]
        ]
        return replace(plan, problems=(*plan.problems, *warnings))

    def flows(self, spec: Pin) -> Iterable[Input | Output | None]:
        """The line's value, and a counter's rate."""
        return spec.input, spec.rate, spec.output

    def sample_readings(self, spec: Pin, now: float) -> Mapping[Path, Any]:
        """A counter and its rate are numbers."""
        return {flow.dest: 0 for flow in (spec.input, spec.rate) if flow is not None and spec.mode == "count"}

    def needs(self, spec: Pin) -> Iterable[Need]:
        """The chip's device. One that is named by its label may be any."""
        if spec.chip.startswith(SIMULATED):
            return ()
        is_device = spec.chip.startswith(("/", "gpiochip"))
        return [DeviceFile("gpio", os.path.join("/dev", spec.chip if is_device else "gpiochip*"))]

    def connection(self, spec: Pin) -> Connection:
        """The chip, which is opened once."""
        return Connection(spec.chip_path, spec.chip)

    def open(self, connection: Connection) -> AbstractAsyncContextManager[Chip]:
        """Open a chip, and notice when it is gone."""
        return _open(str(connection.spec))

    def value_attribute(self, attributes: Mapping[str, Any], *, takes_commands: bool) -> Literal["dest", "state"]:
        """An output shows the level that it was set to."""
        if attributes.get("mode") not in tuple(OUTPUTS):
            return "dest"
        if not takes_commands:
            raise AttributeProblem("mode", "an output needs set: true beside its kind")
        return "state"

    def output_address(self, spec: Pin, output: Output) -> str | None:
        """The chip and the line. A timed output goes off with its binding."""
        return f"{spec.chip} {spec.line}" if spec.mode == "write" else None

    def in_trial(self, path: Path, spec: Pin) -> Withheld:
        """Request no line: that alone sets its level or its bias."""
        return Withheld("only one program can have a GPIO line")

    async def run(self, path: Path, spec: Pin, link: Link) -> None:
        """Request the line and run it in its configured mode."""
        chip: Chip = link.shared
        with translating_errors(spec.chip):
            line = await find(chip, spec.line)
        poll_s = LEVEL_POLL_S if spec.mode == "read" else PULSE_POLL_S
        with translating_errors(f"line {spec.line} of {spec.chip}", line.used_by):
            async with request_line(chip, line.number, spec.settings, "kvnode gpio", poll_s) as requested:
                if spec.mode == "write":
                    await define_level(chip, line, requested, spec)
                elif spec.mode in ("button", "count"):
                    await requested.get()  # a silent expander may still grant the request
                link.up()
                await self._work(requested, spec, link)

    async def _work(self, line: GpioLine, spec: Pin, link: Link) -> None:
        if spec.mode == "read":
            await read(line, spec, link, self._look_s)
        elif spec.mode == "button":
            await press(line, spec, link, self._look_s)
        elif spec.mode == "count":
            await count(line, spec, link, self._totals, self._look_s)
        elif spec.mode == "write":
            await write(line, spec, link, self._look_s)
        else:
            await Timed(line, spec, link).run(self._look_s)


@asynccontextmanager
async def _open(name: str) -> AsyncGenerator[Chip]:
    with translating_errors(name):
        async with open_chip(name) as chip, anyio.create_task_group() as tasks:
            tasks.start_soon(_watch, chip, name)
            yield chip
            tasks.cancel_scope.cancel()


async def _watch(chip: Chip, name: str) -> None:
    with translating_errors(name):
        await chip.watch()
