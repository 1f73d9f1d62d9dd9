"""The agent: parses the configuration, and runs one binding for each lamp."""

from __future__ import annotations

import json
from contextlib import AbstractAsyncContextManager
from dataclasses import dataclass
from functools import cached_property, partial
from importlib.resources import files
from typing import ClassVar

import anyio

from kvagent_dimmer.bus import Box
from kvagents.framework import (
    AgentKind,
    Checker,
    Config,
    Connection,
    Feed,
    Input,
    Link,
    Machine,
    Output,
    Plan,
    Role,
    Terms,
    Tie,
    network_bus,
    plan_bindings,
    read_input,
    read_output,
)
from kvagents.framework.driving.drive import drive
from kvnode.core.path import Path


@dataclass(frozen=True, slots=True)
class Lamp:
    """The configuration of one lamp."""

    box: Connection
    number: int
    input: Input | None
    output: Output | None


def read_lamp(config: Config, path: Path) -> Lamp | None:
    """Parse an entry. Return None if it only holds defaults for the entries below it."""
    attributes, where = config.inherited(path), config.above(path, "box")
    if "lamp" not in attributes or where is None:
        return None
    return Lamp(
        box=Connection(where, attributes["box"]),
        number=attributes["lamp"],
        input=read_input(config, path, speaks=True),
        output=read_output(config, path),
    )


class Dimmer(AgentKind[Lamp]):
    """Agent kind ``dimmer``; a binding is a lamp."""

    kind: ClassVar[str] = "dimmer"
    summary: ClassVar[str] = "lamps on a dimmer box"
    role = Role.DRIVER
    tie = Tie.DIALS
    # Two agents that set one lamp would undo each other's work.
    terms: ClassVar[Terms] = Terms(two_holders="unsafe")

    @cached_property
    def _checker(self) -> Checker:
        return Checker(json.loads((files("kvagent_dimmer") / "config.schema.json").read_text()))

    def plan(self, config: Config) -> Plan[Lamp]:
        """Turn the configuration into bindings."""
        example = '{"box": "dimmer.lan:7000", "lamp": 1, "dest": "home.lamp"}'
        return plan_bindings(config, self._checker, read_lamp, example)

    def bus(self, spec: Lamp) -> Path:
        """Identify the box, so that only one agent drives it."""
        host, _, port = str(spec.box.spec).rpartition(":")
        return network_bus(host, int(port))

    def connection(self, spec: Lamp) -> Connection:
        """Return the connection, which all lamps of a box share."""
        return spec.box

    def open_with(
        self,
        connection: Connection,
        machine: Machine,
    ) -> AbstractAsyncContextManager[Box]:
        """Connect to the box."""
        address = str(connection.spec)
        return Box.at(address, machine.secret(address).get("pin"))

    async def run(self, path: Path, spec: Lamp, link: Link) -> None:
        """Serve one lamp."""
        box: Box = link.shared
        async with anyio.create_task_group() as tasks:
            if spec.output is not None:
                set_level = partial(box.set, spec.number)
                tasks.start_soon(drive, link, spec.output, set_level)
            if spec.input is not None:
                with box.hearing(spec.number, Feed(link, spec.input).tell):
                    await anyio.sleep_forever()
