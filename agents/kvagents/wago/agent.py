"""The WAGO agent: reads, counts and switches the digital channels of a controller."""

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
    Feed,
    Input,
    Link,
    Option,
    Output,
    Plan,
    Role,
    Tie,
    checker_for,
    network_bus,
    path_text,
    plan_bindings,
)
from kvagents.framework.toolbox.counter import Counter, Totals
from kvagents.wago.bus import ControllerLink, connect
from kvagents.wago.config import ControllerConfig, LevelInput, Metering, Switching, WagoPoint, read_point
from kvagents.wago.outputs import Switch
from kvagents.wago.protocol import PORT, parse_host
from kvnode.core.path import Path

HINT = '{"host": "wago.lan"}, and below it {"card": 1, "channel": 2, "mode": "read", "dest": "home.door"}'


class Wago(AgentKind[WagoPoint]):
    """Agent kind ``wago``. A binding is a channel; the channels of a controller share one connection."""

    kind: ClassVar[str] = "wago"
    summary: ClassVar[str] = "Digital inputs and outputs of WAGO 750 controllers"
    role = Role.DRIVER
    tie = Tie.DIALS
    options: ClassVar[tuple[Option, ...]] = (
        Option("host", "HOST:PORT", f"the controller (default port {PORT})", lambda text: str(parse_host(text))),
        Option("dest", "PATH", "write values below this path", path_text),
    )
    schema: ClassVar[str | None] = "agent-wago"

    def __init__(self) -> None:
        self._totals = Totals()

    def plan(self, config: Config) -> Plan[WagoPoint]:
        """One binding for each configured channel."""
        return plan_bindings(config, checker_for("agent-wago"), read_point, HINT)

    def flows(self, spec: WagoPoint) -> Iterable[Input | Output | None]:
        """The channel's value, and a counter's rate."""
        job = spec.job
        if isinstance(job, Metering):
            return job.counting.total, job.counting.rate, job.counting.preset
        return (job.input,) if isinstance(job, LevelInput) else (job.input, job.output)

    def sample_readings(self, spec: WagoPoint, now: float) -> dict[Path, int]:
        """A counter and its rate are numbers."""
        flows = self.flows(spec) if isinstance(spec.job, Metering) else ()
        return {flow.dest: 0 for flow in flows if isinstance(flow, Input)}

    def bus(self, spec: WagoPoint) -> Path:
        """The controller, which one agent drives at a time."""
        return network_bus(spec.host.address.host, spec.host.address.port)

    def connection(self, spec: WagoPoint) -> Connection:
        """The connection to the channel's controller."""
        return Connection(spec.host.path, spec.host)

    def open(self, connection: Connection) -> AbstractAsyncContextManager[ControllerLink]:
        """Connect to a controller."""
        host = connection.spec
        assert isinstance(host, ControllerConfig)
        return connect(str(host.address), poll_s=host.poll_s if host.may_write else None, ping_s=host.ping_s)

    def output_address(self, spec: WagoPoint, output: Output) -> str | None:
        """The controller and the channel. A timed output goes off with its binding."""
        is_level = isinstance(spec.job, Switching) and spec.job.mode == "write"
        return f"{spec.host.address} {spec.channel}" if is_level else None

    def in_trial(self, path: Path, spec: WagoPoint) -> WagoPoint:
        """Leave the sampling rate alone, which all clients of a controller share."""
        return replace(spec, host=replace(spec.host, may_write=False))

    async def run(self, path: Path, spec: WagoPoint, link: Link) -> None:
        """Serve one channel."""
        controller: ControllerLink = link.shared
        job = spec.job
        controller.check(spec.channel, "input" if isinstance(job, (LevelInput, Metering)) else "output")
        link.up()
        if isinstance(job, LevelInput):
            feed = Feed(link, job.input)
            await controller.levels(spec.channel, lambda level: feed.tell(level != spec.active_low))
        elif isinstance(job, Metering):
            counter = Counter(link, job.counting, self._totals)

            def add(pulses: int) -> None:
                counter.add(pulses, anyio.current_time())

            # A report per poll, not per interval: rates need the timing, and unreported pulses die with the connection.
            await counter.run(partial(controller.count, spec.channel, job.edges, spec.host.poll_s, add))
        else:
            await Switch(controller, spec, job, link).run()
