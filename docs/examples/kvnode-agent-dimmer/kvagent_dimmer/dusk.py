"""An agent without a device: it reads the tree, and switches a lamp on when it gets dark."""

from __future__ import annotations

from collections.abc import AsyncIterator, Mapping
from dataclasses import dataclass
from typing import Any, ClassVar

import anyio

from kvagents.framework import READS, WRITES, AgentKind, Config, Link, Plan, Role, Tie, Use
from kvnode.core.path import Path

LEASE_S = 60.0


@dataclass(frozen=True, slots=True)
class Rule:
    """On when `daylight` is below `limit`."""

    daylight: Path
    lamp: Path
    limit: float


class Dusk(AgentKind[Rule]):
    """Agent kind ``dusk``; each entry with a ``lamp`` is a binding."""

    kind: ClassVar[str] = "dusk"
    summary: ClassVar[str] = "lamps that are on while it is dark"
    role = Role.CONTROLLER
    tie = Tie.NONE

    def plan(self, config: Config) -> Plan[Rule]:
        """Turn the configuration into bindings."""
        given = {path: config.inherited(path) for path in config if "lamp" in config.own(path)}
        return Plan(
            {path: Rule(Path.parse(a["daylight"]), Path.parse(a["lamp"]), a["limit"]) for path, a in given.items()}
        )

    def uses(self, path: Path, spec: Rule) -> list[Use]:
        """Name the values for ``kv plan`` and ``kv uses``."""
        return [Use(path, READS, spec.daylight, is_needed=True), Use(path, WRITES, spec.lamp, is_needed=True)]

    async def run(self, path: Path, spec: Rule, link: Link) -> None:
        """Set the lamp whenever the daylight changes, and often enough to renew the lease."""
        link.up()
        async with link.inputs({"daylight": spec.daylight}) as inputs:

            async def why(arguments: Mapping[str, Any]) -> AsyncIterator[Any]:
                daylight = inputs.now()["daylight"]
                yield {
                    "daylight": daylight.value,
                    "is": str(daylight.freshness),
                    "limit": spec.limit,
                }

            with link.answering("why", why):
                while True:
                    daylight = inputs.now()["daylight"]
                    if daylight.is_fresh:
                        level = 100 if daylight.value < spec.limit else 0
                        await link.command({spec.lamp: level}, ttl=LEASE_S)
                    with anyio.move_on_after(LEASE_S / 3):
                        await inputs.changed()
