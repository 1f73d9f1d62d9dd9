"""The KNX agent: mirrors group addresses into the tree and sends commands to the bus."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from contextlib import AbstractAsyncContextManager
from dataclasses import replace
from typing import Any, ClassVar

from kvagents.framework import (
    IDENTITY,
    READS,
    WRITES,
    AgentKind,
    CallSource,
    Config,
    Connection,
    Link,
    Machine,
    Option,
    Output,
    Plan,
    Problem,
    Role,
    Terms,
    Tie,
    Use,
    Withheld,
    checker_for,
    network_bus,
    valid_text,
)
from kvagents.knx.config import (
    EVENT,
    SEND,
    Binding,
    Bus,
    BusClock,
    KnxPoint,
    TelegramExchange,
    TelegramLog,
    parse_host,
    plan,
)
from kvnode.core.path import Path
from kvnode.model.literals import MISFIT


class Knx(AgentKind[Binding]):
    """Agent kind ``knx``; a binding is a group address, and those of one bus share its connection."""

    kind: ClassVar[str] = "knx"
    summary: ClassVar[str] = "KNX group addresses, through a gateway or by routing"
    role = Role.DRIVER
    tie = Tie.DIALS
    options: ClassVar[tuple[Option, ...]] = (
        Option("host", "HOST:PORT", "the KNX/IP gateway (default port 3671)", valid_text(parse_host)),
    )
    schema: ClassVar[str | None] = "agent-knx"
    running_modules = tuple(
        f"kvagents.knx.{name}" for name in ("bus", "exchange", "keys", "payloads", "special_points", "telegrams")
    )
    libraries = ("xknx",)
    # A duplicate telegram is harmless, but two agents that obey different commands make a lamp flicker.
    terms: ClassVar[Terms] = Terms(two_holders="unsafe")

    def plan(self, config: Config) -> Plan[Binding]:
        """Turn the configuration entries into bindings."""
        return plan(config, checker_for("agent-knx"))

    def bus(self, spec: Binding) -> Path:
        """The gateway, or the multicast group."""
        return network_bus(spec.bus.host or spec.bus.routing or "", spec.bus.port)

    def connection(self, spec: Binding) -> Connection:
        """The bus."""
        return Connection(spec.bus_path, spec.bus)

    def call_sources(self, spec: Binding) -> list[CallSource]:
        """The events that send single telegrams."""
        from kvagents.knx.exchange import send_source

        return [send_source(spec)] if isinstance(spec, TelegramExchange) else []

    def open_with(self, connection: Connection, machine: Machine) -> AbstractAsyncContextManager[Any]:
        """Connect to a bus."""
        from kvagents.knx.bus import connected
        from kvagents.knx.keys import secrets_of

        bus = connection.spec
        assert isinstance(bus, Bus)
        return connected(bus, secrets_of(bus, machine))

    def while_waiting(self, path: Path, spec: Binding, shared: Any, start_now: Callable[[], None]) -> None:
        """Keep the telegrams of a point, and those that become events."""
        if isinstance(spec, TelegramExchange):
            shared.keep_backlog(path, [None], start_now)
        elif isinstance(spec, KnxPoint):
            addresses = {spec.address, spec.state_address, *spec.further_states, *spec.listens_to}
            if spec.travel is not None:
                addresses.update(spec.travel.stops, spec.travel.further_stops)
            shared.keep_backlog(path, addresses, start_now)

    def is_passive(self, spec: Binding) -> bool:
        """A point that sends nothing but read requests, and has no timer."""
        return isinstance(spec, KnxPoint) and not (spec.output or spec.respond or spec.reset_after_s or spec.travel)

    def warnings(self, config: Config, plan: Plan[Binding]) -> Iterable[Problem]:
        """Measurements whose type is a single bit, and addresses that a device uses with two types."""
        first_users: dict[tuple[Path, Path, int], tuple[Path, bool]] = {}
        for path, spec in plan.bindings.items():
            if isinstance(spec, KnxPoint):
                place = (self.connection(spec).path, path.parent, spec.address)
                first, is_binary = first_users.setdefault(place, (path, spec.datapoint.is_binary))
                if is_binary != spec.datapoint.is_binary:
                    yield Problem(path, f"{first} uses this address with another type", code=MISFIT, is_warning=True)
        for path, spec in plan.bindings.items():
            if not isinstance(spec, KnxPoint) or spec.input is None or spec.input.converter != IDENTITY:
                continue
            if spec.datapoint.is_binary and spec.input.unit not in (None, "%"):
                message = f"{spec.datapoint.number} is on or off, and cannot carry a value in {spec.input.unit}"
                yield Problem(path, message, "dpt", MISFIT, is_warning=True)

    def uses(self, path: Path, spec: Binding) -> Iterator[Use]:
        """The events of single telegrams, and the log."""
        yield from super().uses(path, spec)
        if isinstance(spec, TelegramExchange):
            yield from (Use(path, WRITES, EVENT), Use(path, READS, SEND))
        elif isinstance(spec, TelegramLog):
            yield Use(path, WRITES, spec.dest, below=True)

    def listen(self, path: Path, spec: Binding, link: Link) -> Callable[[], None]:
        """Write the telegrams of one group address to the tree."""
        from kvagents.knx.point import ServedPoint

        assert isinstance(spec, KnxPoint)
        return ServedPoint(spec, link, link.shared).begin()

    def output_address(self, spec: Binding, output: Output) -> str | None:
        """The group address. Another gateway leads to the same device."""
        return str(spec.address) if isinstance(spec, KnxPoint) else None

    def in_trial(self, path: Path, spec: Binding) -> Binding | Withheld:
        """Leave read requests and the time to the old controller."""
        if isinstance(spec, BusClock):
            return Withheld("the old controller is still the clock of the bus")
        return replace(spec, respond=False) if isinstance(spec, KnxPoint) else spec

    async def run(self, path: Path, spec: Binding, link: Link) -> None:
        """Serve one group address, keep the log, exchange single telegrams, or send the time."""
        from kvagents.knx.exchange import Exchange
        from kvagents.knx.special_points import served
        from kvagents.knx.telegrams import keep_log

        if isinstance(spec, TelegramLog):
            await keep_log(spec, link, link.shared)
        elif isinstance(spec, TelegramExchange):
            await Exchange(spec, link, link.shared).run()
        elif isinstance(spec, BusClock):
            from kvagents.knx.clock import TimeSender

            await TimeSender(spec, link, link.shared).run()
        else:
            await served(spec, link, link.shared).run()
