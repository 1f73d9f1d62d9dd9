"""The 1-Wire agent: reads the devices of owservers into the tree, and sets switches on command."""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import AbstractAsyncContextManager
from dataclasses import replace
from functools import partial
from typing import ClassVar

import anyio

from kvagents.framework import (
    AgentKind,
    Config,
    Connection,
    Input,
    Link,
    Option,
    Output,
    Plan,
    Problem,
    Role,
    Terms,
    Tie,
    checker_for,
    network_bus,
    path_text,
    valid_text,
)
from kvagents.framework.driving.drive import drive
from kvagents.onewire.bindings import Polled, Reads, bindings
from kvagents.onewire.config import parse_server, plan
from kvagents.onewire.owserver import Owserver
from kvnode.core.path import Path
from kvnode.data.text.times import parse_duration
from kvnode.model.literals import UNUSED
from kvnode.service.needs import Need, PrivateServer


def _read_seconds(text: str) -> float:
    try:
        return float(text)
    except ValueError:
        return parse_duration(text)


class OneWire(AgentKind[Reads]):
    """Agent kind ``onewire``. A binding is one device, or all unconfigured devices of a server."""

    kind: ClassVar[str] = "onewire"
    is_named_after_host: ClassVar[bool] = True
    summary: ClassVar[str] = "1-Wire sensors, counters and switches, through owserver"
    role = Role.DRIVER
    tie = Tie.DIALS
    options: ClassVar[tuple[Option, ...]] = (
        Option("server", "HOST:PORT", "the owserver to read (default port 4304)", valid_text(parse_server)),
        Option("dest", "PATH", "write every sensor found below this path, under its id", path_text),
        Option("interval", "DURATION", "time from one measurement to the next", _read_seconds),
    )

    schema: ClassVar[str] = "agent-onewire"
    # Two instances would read the same values and apply the same commands.
    terms: ClassVar[Terms] = Terms(two_holders="safe")

    def plan(self, config: Config) -> Plan[Reads]:
        """Turn the configuration entries into bindings."""
        found = plan(config, checker_for(self.schema))
        return Plan(bindings(found.bindings, config), found.problems)

    def warnings(self, config: Config, plan: Plan[Reads]) -> Iterable[Problem]:
        """Commands for a device that only measures."""
        for path, spec in plan.bindings.items():
            if config.own(path).get("src") and spec.devices and not any(device.output for device in spec.devices):
                yield Problem(path, "has no effect on a device without an output", "src", UNUSED, is_warning=True)

    def flows(self, spec: Reads) -> Iterable[Input | Output | None]:
        """The configured quantities. Those of other devices are declared when they are found."""
        return [flow for device in spec.devices for flow in (device.input, device.output)]

    def bus(self, spec: Reads) -> Path:
        """The owserver."""
        return network_bus(spec.polled.host, spec.polled.port)

    def needs(self, spec: Reads) -> list[Need]:
        """An owserver on this host must not be open to the network. Debian's is, from its first reboot."""
        if spec.polled.host not in ("127.0.0.1", "::1", "localhost"):
            return []
        unlisten = "sudo systemctl disable --now owserver.socket && sudo systemctl restart owserver"
        remedy = f"run {unlisten}; /etc/owfs.conf must say server: port = localhost:{spec.polled.port}"
        return [PrivateServer("owserver", spec.polled.port, remedy)]

    def connection(self, spec: Reads) -> Connection:
        """Return the owserver, whose polling is shared by all its bindings."""
        return Connection(spec.server, spec.polled)

    def open(self, connection: Connection) -> AbstractAsyncContextManager[Owserver]:
        """Poll an owserver. Raises :class:`~.bus.ServerError` when it is gone."""
        assert isinstance(connection.spec, Polled)
        return Owserver.polling(connection.spec)

    def output_address(self, spec: Reads, output: Output) -> str:
        """The chip and its pin, on whichever server."""
        device = next(device for device in spec.devices if device.output is output)
        return f"{device.rom} {device.quantity.name}"

    def in_trial(self, path: Path, spec: Reads) -> Reads:
        """Read the devices, and leave their settings and latches as they are."""
        return replace(spec, may_write=False)

    async def run(self, path: Path, spec: Reads, link: Link) -> None:
        """Read devices, and set those that have outputs."""
        server: Owserver = link.shared
        with server.reading(spec, link):
            async with anyio.create_task_group() as tasks:
                for device in spec.devices:
                    if device.output is not None:
                        apply = partial(server.set, device)
                        read = partial(server.get, device)
                        read_back = partial(server.read_back, device)
                        tasks.start_soon(partial(drive, link, device.output, apply, read=read, read_back=read_back))
                await anyio.sleep_forever()
