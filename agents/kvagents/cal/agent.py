"""The agent kind ``cal``."""

from __future__ import annotations

from typing import ClassVar

from kvagents.cal.config import Calendar, plan
from kvagents.cal.runner import Runner
from kvagents.framework import AgentKind, Config, Link, Option, Plan, checker_for
from kvagents.framework.toolbox.http_client import ALLOW
from kvnode.core.path import Path


class Cal(AgentKind[Calendar]):
    """Agent kind ``cal``. Two instances may be active at once, because both sides of a partition should ring."""

    kind: ClassVar[str] = "cal"
    summary: ClassVar[str] = "calendars and their alarms"
    schema: ClassVar[str | None] = "agent-cal"
    options: ClassVar[tuple[Option, ...]] = (ALLOW, Option("zone", "ZONE", "the time zone, such as Europe/Berlin"))

    def plan(self, config: Config) -> Plan[Calendar]:
        """One binding for each calendar."""
        return plan(config, checker_for("agent-cal"))

    async def run(self, path: Path, spec: Calendar, link: Link) -> None:
        """Run one calendar."""
        await Runner(link, spec).run()
