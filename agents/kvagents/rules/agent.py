"""The agent kind ``rules``."""

from __future__ import annotations

from collections.abc import AsyncGenerator
from contextlib import AbstractAsyncContextManager, asynccontextmanager
from functools import partial
from typing import ClassVar, Final

import anyio

from kvagents.framework import WRITE_TIMEOUT_S, AgentKind, Config, Connection, Link, Option, Plan, Terms
from kvagents.framework.toolbox.binding_claim import binding_claim
from kvagents.rules.checks import SCHEMA, read_plan
from kvagents.rules.house import House
from kvagents.rules.language import Rule
from kvnode.core.path import Path

ALONE: Final = Terms(two_holders="unsafe", ack="peer:1")
"""The claim of a rule with ``alone``: it lapses unless another node acknowledges each renewal."""


class Rules(AgentKind[Rule]):
    """Agent kind ``rules``. A binding is a rule; all of them share one engine."""

    kind: ClassVar[str] = "rules"
    summary: ClassVar[str] = "Automation rules"
    options: ClassVar[tuple[Option, ...]] = (Option("zone", "ZONE", "the time zone, such as Europe/Berlin"),)
    schema: ClassVar[str | None] = SCHEMA
    reads: ClassVar[tuple[str, ...]] = ("@.sources.#",)

    def plan(self, config: Config) -> Plan[Rule]:
        """One binding for each valid rule."""
        return read_plan(config)

    def connection(self, spec: Rule) -> Connection:
        """All rules of an agent share one engine, which the framework manages like a connection."""
        return Connection(Path(spec.path[:3]), "rules")

    def open(self, connection: Connection) -> AbstractAsyncContextManager[House]:
        """Start the engine."""
        return _open(House())

    async def run(self, path: Path, spec: Rule, link: Link) -> None:
        """Run one rule. With ``alone``, run it only while this instance holds its claim."""
        house: House = link.shared
        if not spec.alone:
            await house.run(spec, link)
            return
        async with binding_claim(link, ALONE) as claim:
            while True:
                with anyio.move_on_after(WRITE_TIMEOUT_S):
                    await claim.until(drives=True)
                if not claim.drives:
                    link.failed(path, "alone", "not running: no other node confirms that this is the only instance")
                await claim.until(drives=True)
                await claim.while_it_drives(partial(house.run, spec, link))


@asynccontextmanager
async def _open(house: House) -> AsyncGenerator[House]:
    async with anyio.create_task_group() as tasks:
        tasks.start_soon(house.work)
        yield house
        tasks.cancel_scope.cancel()
