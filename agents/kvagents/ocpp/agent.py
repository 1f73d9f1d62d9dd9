"""The agent kind ``ocpp``."""

from __future__ import annotations

from contextlib import AbstractAsyncContextManager
from typing import ClassVar, Final

import anyio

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
    network_bus,
    path_text,
    plan_bindings,
)
from kvagents.ocpp.attendant import Attendant
from kvagents.ocpp.bus import CentralSystem, serve
from kvagents.ocpp.config import LIVE, PORT, Charger, listen_address, read_charger
from kvnode.client import Address
from kvnode.core.path import Path, Pattern
from kvnode.service.needs import ListeningPort, Need

HINT: Final = f'{{"listen": "0.0.0.0:{PORT}"}}, and below it {{"id": "garage", "dest": "home.car"}}'


class Ocpp(AgentKind[Charger]):
    """Each entry with an ``id`` is a wallbox. They share the server."""

    kind: ClassVar[str] = "ocpp"
    summary: ClassVar[str] = "Wallboxes that speak OCPP 1.6J"
    role = Role.DRIVER
    tie = Tie.DIALLED
    schema: ClassVar[str] = "agent-ocpp"
    simulator_target = "--port"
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

    def needs(self, spec: Charger) -> list[Need]:
        """The listening port."""
        return [ListeningPort(spec.listen.host, spec.listen.port)]

    def connection(self, spec: Charger) -> Connection:
        """The server."""
        return Connection(spec.server / "listen", spec.listen)

    def open_with(self, connection: Connection, machine: Machine) -> AbstractAsyncContextManager[CentralSystem]:
        """Start the server."""
        assert isinstance(connection.spec, Address)
        return serve(connection.spec, machine.options.get("certfile"), machine.options.get("keyfile"))

    def output_address(self, spec: Charger, output: Output) -> None:
        """A wallbox falls back to its safe current, and is sent its limit at each connection."""

    def in_trial(self, path: Path, spec: Charger) -> Withheld:
        """Accept no wallbox."""
        return Withheld("a wallbox talks OCPP to only one server")

    async def run(self, path: Path, spec: Charger, link: Link) -> None:
        """Serve one wallbox until it hangs up."""
        password = link.machine.secret(spec.id).get("password")
        if not password:
            raise Failed("secrets", f'the secrets file needs a line such as {spec.id}: {{password: "..."}}')
        server: CentralSystem = link.shared
        box = await server.box(spec, password, link)
        async with anyio.create_task_group() as tasks:
            tasks.start_soon(Attendant(spec, box, link).run)
            await box.closed.wait()
            raise Failed("unreachable", f"{spec.id} has lost its connection")
