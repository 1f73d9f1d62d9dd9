"""The agent kind ``ocpp``."""

from __future__ import annotations

from contextlib import AbstractAsyncContextManager
from functools import partial
from typing import Any, ClassVar, Final

import anyio

from kvagents.framework import (
    AgentKind,
    Config,
    Connection,
    Failed,
    Feed,
    Input,
    Link,
    Machine,
    Option,
    Output,
    Plan,
    checker_for,
    network_bus,
    path_text,
    plan_bindings,
    shown,
)
from kvagents.framework.control import finite
from kvagents.framework.driving.drive import drive
from kvagents.ocpp.box import Box
from kvagents.ocpp.bus import CentralSystem, serve
from kvagents.ocpp.config import LIVE, MAX_CURRENT, MIN_CURRENT, PORT, Charger, listen_address, read_charger
from kvnode.client import Address
from kvnode.core.path import Path, Pattern
from kvnode.data.clock import CLOCK, SYSTEM
from kvnode.data.errors import Severity

HINT: Final = f'{{"listen": "0.0.0.0:{PORT}"}}, and below it {{"id": "garage", "dest": "home.car"}}'
BOOT_S: Final = 2.0
"""The wait for a BootNotification. A box that has only lost its connection sends none."""
IDLE_EVERY_S: Final = 5.0
NO_DATE: Final = "the clock has not been set, so a wallbox that knows the date offers only the safe current"


class Ocpp(AgentKind[Charger]):
    """Each entry with an ``id`` is a wallbox. They share the server."""

    kind: ClassVar[str] = "ocpp"
    summary: ClassVar[str] = "Wallboxes that speak OCPP 1.6J"
    schema: ClassVar[str] = "agent-ocpp"
    options: ClassVar[tuple[Option, ...]] = (
        Option("listen", "HOST:PORT", "the address that wallboxes dial", lambda text: str(listen_address(text))),
        Option("dest", "PATH", "write values below this path", path_text),
        Option("id", "ID", "the charge point ID, if there is only one wallbox"),
        Option("certfile", "FILE", "serve TLS with this certificate chain, in PEM format", local=True),
        Option("keyfile", "FILE", "its private key, unless that is in the same file", local=True),
    )

    def plan(self, config: Config) -> Plan[Charger]:
        """One binding for each wallbox."""
        plan = plan_bindings(config, checker_for(self.schema), read_charger, HINT)
        volatile = (f"{Pattern.exact(spec.dest / kind).text}.#" for spec in plan.bindings.values() for kind in LIVE)
        return Plan(plan.bindings, plan.problems, tuple(volatile))

    def flows(self, spec: Charger) -> tuple[Input | Output | None, ...]:
        """The parts that every wallbox has. Others are declared when it sends them."""
        return (*map(spec.input, ("state", "connected", "power")), spec.output, spec.phases_output)

    def bus(self, spec: Charger) -> Path:
        """The listening port."""
        host = spec.listen.host
        is_wildcard = host in ("0.0.0.0", "::")  # noqa: S104  # compared, not bound
        return network_bus("localhost" if is_wildcard else host, spec.listen.port)

    def connection(self, spec: Charger) -> Connection:
        """The server."""
        return Connection(spec.server / "listen", spec.listen)

    def open_with(self, connection: Connection, machine: Machine) -> AbstractAsyncContextManager[CentralSystem]:
        """Start the server."""
        assert isinstance(connection.spec, Address)
        return serve(connection.spec, machine.options.get("certfile"), machine.options.get("keyfile"))

    async def run(self, path: Path, spec: Charger, link: Link) -> None:
        """Serve one wallbox until it hangs up."""
        password = link.machine.secret(spec.id).get("password")
        if password is not None and not isinstance(password, str):
            raise Failed("secrets", f"put the password of {spec.id} in quotes")
        if not password:
            raise Failed("secrets", f'the secrets file needs a line such as {spec.id}: {{password: "..."}}')
        server: CentralSystem = link.shared
        box = await server.box(spec, password, link)
        async with anyio.create_task_group() as tasks:
            attendant = _Attendant(spec, box, link)
            tasks.start_soon(attendant.report)
            tasks.start_soon(attendant.control)
            await box.closed.wait()
            raise Failed("unreachable", f"{spec.id} has lost its connection")


class _Attendant:
    """Passes readings from a connected wallbox to the tree, and limits from the tree to it."""

    def __init__(self, charger: Charger, box: Box, link: Link) -> None:
        self._charger: Final = charger
        self._box: Final = box
        self._link: Final = link
        self._feeds: Final = {part: Feed(link, charger.input(part)) for part in ("state", "connected", "power")}
        self._current = charger.safe_current
        self._phases: int | None = None
        self._setting: Final = anyio.Lock()

    async def report(self) -> None:
        """Write readings as they come. A box sends none while it does not charge, so zeros are written then."""
        box, link, state = self._box, self._link, ""
        while True:
            news, box.news, box.changed = box.news, {}, anyio.Event()
            if box.state not in ("", "Charging"):
                news = {part: 0 for part in self._feeds if part.startswith(("power", "current"))} | news
            for part, value in news.items():
                if part not in self._feeds:
                    self._feeds[part] = Feed(link, self._charger.input(part))
                self._feeds[part].tell(value)
            if box.state != state:
                state = box.state
                self._condition("fault", box.fault and f"{box.id} reports the fault {box.fault}", Severity.ERROR)
                if state == "Preparing" and self._charger.remote_start:
                    await box.start_charging()
            with anyio.move_on_after(IDLE_EVERY_S):
                await box.changed.wait()

    async def control(self) -> None:
        """Apply commands, and renew the profile well before the box ends it."""
        with anyio.move_on_after(BOOT_S):
            await self._box.booted.wait()
        await self._box.set_up()
        self._link.up()
        self._link.works(self._charger.path)
        async with anyio.create_task_group() as tasks:
            if self._charger.phases_output is not None:
                tasks.start_soon(partial(drive, self._link, self._charger.phases_output, self._switch, resume=True))
            tasks.start_soon(partial(drive, self._link, self._charger.output, self._apply, resume=True))
            await anyio.sleep(BOOT_S)
            while True:
                self._box.needs_profile = anyio.Event()
                await self._renew()
                self._condition(CLOCK, "" if SYSTEM.is_set() else NO_DATE, Severity.WARNING, CLOCK)
                await SYSTEM.wait(self._box.needs_profile, self._charger.timeout_s / 3)

    async def _apply(self, value: Any) -> float:
        current = finite(value)
        if current is None or not 0 <= current <= MAX_CURRENT:
            raise Failed("bad_value", f"expected a current from 0 to {MAX_CURRENT} A, not {shown(value)}")
        current = round(current, 1) if current >= MIN_CURRENT else 0
        async with self._setting:
            await self._set(current, self._phases)
        return current

    async def _switch(self, value: Any) -> int:
        if isinstance(value, bool) or value not in (1, 3):
            raise Failed("bad_value", f"expected 1 or 3 phases, not {shown(value)}")
        if not self._box.can_switch_phases:
            raise Failed("rejected", f"{self._box.id} says that it cannot switch phases; remove switch_phases")
        async with self._setting:
            await self._set(self._current, int(value))
        return int(value)

    async def _renew(self) -> None:
        async with self._setting:
            try:
                await self._set(self._current, self._phases)
            except Failed as error:
                self._condition("safe_current", error.message, Severity.ERROR)

    async def _set(self, current: float, phases: int | None) -> None:
        await self._box.set_limit(current, phases)
        self._current, self._phases = current, phases
        warning = f"{self._box.id} takes no timed profile, so it keeps its last limit if the agent is gone"
        self._condition("safe_current", "" if self._box.has_time_out else warning, Severity.WARNING)

    def _condition(self, name: str, message: str, severity: Severity, code: str = "wallbox") -> None:
        if message:
            self._link.failed(self._charger.path / name, code, message, severity)
        else:
            self._link.works(self._charger.path / name)
