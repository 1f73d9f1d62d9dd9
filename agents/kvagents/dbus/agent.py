"""The agent kind ``dbus``."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import AbstractAsyncContextManager
from typing import Any, ClassVar, NamedTuple

from kvagents.dbus.access import VICTRON, Address, parse_allowed, require
from kvagents.dbus.bus import connect
from kvagents.dbus.config import Binding, ExportedDevice, GxItem, ItemGlobs, Member, plan
from kvagents.dbus.members import run_member
from kvagents.dbus.venus import Venus
from kvagents.dbus.venus_dbus import DbusVenus
from kvagents.dbus.venus_mqtt import MqttVenus
from kvagents.dbus.victron import run_device, run_item, run_mirror
from kvagents.framework import (
    READS,
    WRITES,
    AgentKind,
    Config,
    Connection,
    Link,
    Machine,
    Option,
    Output,
    Plan,
    Role,
    Tie,
    Use,
    Withheld,
    checker_for,
    network_bus,
    path_text,
    valid_text,
)
from kvnode.core.path import Path


class _Endpoint(NamedTuple):
    address: Address
    is_venus: bool


def open_venus(address: Address, machine: Machine | None = None) -> AbstractAsyncContextManager[Venus]:
    """Connect to a GX device, over MQTT or D-Bus as the address says."""
    if address.is_mqtt:
        return MqttVenus.open(address, machine.secret(str(address)) if machine else {})
    return DbusVenus.open(address)


class Dbus(AgentKind[Binding]):
    """Connects GX devices and the services of a machine."""

    kind: ClassVar[str] = "dbus"
    summary: ClassVar[str] = "Victron GX devices, systemd and other D-Bus services"
    role = Role.DRIVER
    tie = Tie.DIALS
    schema: ClassVar[str | None] = "agent-dbus"
    options: ClassVar[Sequence[Option]] = (
        Option("bus", "ADDRESS", "system, session, tcp:host=HOST,port=78 or mqtt:host=HOST", valid_text(Address.parse)),
        Option("dest", "PATH", "where the items of a GX device are mirrored", path_text),
        Option(
            "allow",
            "SERVICE[:NAME]",
            "a service that the agent may use, optionally limited to read, or to one method, property or unit; "
            "can be repeated (default: none)",
            parse_allowed,
            local=True,
            repeatable=True,
        ),
    )

    def plan(self, config: Config) -> Plan[Binding]:
        """One binding for each item, member, published device and mirror."""
        return plan(config, checker_for("agent-dbus"))

    def bus(self, spec: Binding) -> Path | None:
        """Claim a GX device, so that only one agent drives it. Local buses need no claim."""
        return network_bus(spec.address.host, spec.address.port) if spec.address.host else None

    def connection(self, spec: Binding) -> Connection | None:
        """Share one connection per bus, except for published devices, which each open their own."""
        if isinstance(spec, ExportedDevice):
            return None
        return Connection(spec.origin, _Endpoint(spec.address, not isinstance(spec, Member)))

    def open_with(self, connection: Connection, machine: Machine) -> AbstractAsyncContextManager[Any]:
        """Open a plain bus or a GX device."""
        assert isinstance(connection.spec, _Endpoint)
        address, is_venus = connection.spec
        if is_venus and not address.host:
            require(machine.options.get("allow", ()), VICTRON)
        return open_venus(address, machine) if is_venus else connect(address)

    def uses(self, path: Path, spec: Binding) -> Iterator[Use]:
        """The items that globs find, and the values of a published device."""
        if isinstance(spec, ItemGlobs):
            yield Use(path, WRITES, spec.dest, below=True)
        elif isinstance(spec, ExportedDevice):
            yield from (Use(path, READS, value) for value in spec.values.values())

    def tie_of(self, spec: Binding) -> Tie:
        """A bus without a host name is this machine's."""
        return super().tie_of(spec) if spec.address.host else Tie.HOST

    def output_address(self, spec: Binding, output: Output) -> str | None:
        """The bus, and the item or property there."""
        bus = spec.address.host or spec.address.transport
        if isinstance(spec, Member):
            return f"{bus} {spec.service} {spec.object} {spec.name} {spec.args}"
        return f"{bus} {spec.name}" if isinstance(spec, GxItem) else None

    def in_trial(self, path: Path, spec: Binding) -> Binding | Withheld:
        """Read items and properties."""
        if isinstance(spec, ExportedDevice):
            return Withheld("a GX device would act on the values that it publishes")
        if isinstance(spec, Member) and spec.role == "call" and spec.output is None:
            return Withheld("it calls a method, which may change something")
        return spec

    async def run(self, path: Path, spec: Binding, link: Link) -> None:
        """Check the binding against ``--allow``, and run it."""
        allowed = link.machine.options.get("allow", ())
        match spec:
            case Member():
                require(allowed, spec.service, spec.name if spec.output or spec.role == "call" else None)
                await run_member(spec, link)
            case GxItem():
                if spec.output and not spec.address.host:
                    require(allowed, VICTRON, spec.name)
                await run_item(spec, link)
            case ExportedDevice():
                if not spec.address.host:
                    require(allowed, VICTRON, "publish")
                await run_device(spec, link)
            case ItemGlobs():
                await run_mirror(spec, link)
