"""The agent kind ``cal``."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace
from typing import ClassVar

from kvagents.cal.config import Calendar, plan
from kvagents.cal.runner import Runner
from kvagents.framework import (
    READS,
    WRITES,
    AgentKind,
    Config,
    Link,
    Option,
    Plan,
    Role,
    Tie,
    Use,
    checker_for,
)
from kvagents.framework.toolbox.origins import ALLOW
from kvnode.core.path import Path


class Cal(AgentKind[Calendar]):
    """Agent kind ``cal``. Two instances may be active at once, because both sides of a partition should ring."""

    kind: ClassVar[str] = "cal"
    summary: ClassVar[str] = "calendars and their alarms"
    role = Role.CONTROLLER
    tie = Tie.DIALS
    schema: ClassVar[str | None] = "agent-cal"
    options: ClassVar[tuple[Option, ...]] = (ALLOW, Option("zone", "ZONE", "the time zone, such as Europe/Berlin"))

    def plan(self, config: Config) -> Plan[Calendar]:
        """One binding for each calendar."""
        return plan(config, checker_for("agent-cal"))

    def uses(self, path: Path, spec: Calendar) -> Iterator[Use]:
        """A calendar's own values, and the outputs of its alarms."""
        yield from (Use(path, WRITES, dest, below=True) for dest in (spec.dest, *(one.dest for one in spec.matches)))
        for step in spec.steps:
            yield from (Use(path, WRITES, target) for target in (step.set, step.send) if target is not None)
            if step.state is not None:
                yield Use(path, READS, step.state)

    def simulated(self) -> Cal:
        """All calendars are local."""
        return _LocalCal()

    def in_trial(self, path: Path, spec: Calendar) -> Calendar:
        """Read the calendars, and upload nothing."""
        return spec

    async def run(self, path: Path, spec: Calendar, link: Link) -> None:
        """Run one calendar."""
        await Runner(link, spec).run()


class _LocalCal(Cal):
    async def run(self, path: Path, spec: Calendar, link: Link) -> None:
        await super().run(path, replace(spec, url=None, name=None), link)
