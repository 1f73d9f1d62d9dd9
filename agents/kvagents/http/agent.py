"""The agent kind ``http``."""

from __future__ import annotations

from collections.abc import Sequence
from typing import ClassVar

from kvagents.framework.kind import AgentKind, Option
from kvagents.framework.link import Link
from kvagents.framework.planning.config import Config, Plan
from kvagents.framework.planning.schema_check import checker_for
from kvagents.framework.toolbox.http_client import ALLOW, HttpClient
from kvagents.http.config import Resource, plan
from kvagents.http.poll import Poller
from kvnode.core.path import Path


class Http(AgentKind[Resource]):
    """Polls JSON resources."""

    kind: ClassVar[str] = "http"
    summary: ClassVar[str] = "prices, forecasts and other JSON over HTTP"
    schema: ClassVar[str | None] = "agent-http"
    options: ClassVar[Sequence[Option]] = (ALLOW,)

    def plan(self, config: Config) -> Plan[Resource]:
        """One binding for each request."""
        return plan(config, checker_for("agent-http"))

    async def run(self, path: Path, spec: Resource, link: Link) -> None:
        """Poll one resource."""
        async with HttpClient(link.machine) as http:
            await Poller(link, spec, http).run()
