"""The agent kind ``http``."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from dataclasses import replace
from datetime import UTC, datetime
from typing import Any, ClassVar

from kvagents.framework import (
    AgentKind,
    Config,
    Input,
    Link,
    Option,
    Plan,
    Problem,
    Role,
    Tie,
    Withheld,
    checker_for,
)
from kvagents.framework.toolbox.http_client import HttpClient
from kvagents.framework.toolbox.origins import ALLOW
from kvagents.http.config import Resource, plan
from kvagents.http.poll import Poller
from kvnode.core.path import Path
from kvnode.model.literals import UNKNOWN_NAME


class Http(AgentKind[Resource]):
    """Polls JSON resources."""

    kind: ClassVar[str] = "http"
    summary: ClassVar[str] = "prices, forecasts and other JSON over HTTP"
    role = Role.DRIVER
    tie = Tie.DIALS
    schema: ClassVar[str | None] = "agent-http"
    options: ClassVar[Sequence[Option]] = (ALLOW,)

    def plan(self, config: Config) -> Plan[Resource]:
        """One binding for each request."""
        return plan(config, checker_for("agent-http"))

    def warnings(self, config: Config, plan: Plan[Resource]) -> Iterator[Problem]:
        """The placeholders in a URL that nothing fills in."""
        for path, spec in plan.bindings.items():
            url = spec.request.url_at(datetime.fromtimestamp(0, UTC))
            if placeholder := re.search(r"(?<!query)[=/](\{\w+\}|\{\{.*?\}\})", url):
                message = f"{placeholder[1]} is not a placeholder, such as {{today}} or {{start}}, and is sent as it is"
                yield Problem(path, message, "url", UNKNOWN_NAME, is_warning=True)

    def flows(self, spec: Resource) -> Iterator[Input]:
        """The values. A forecast is a series of them, so only its value for the present has the kind."""
        for value in spec.values:
            yield value.input if value.selector.time is None else replace(value.input, kind=None)
            if value.current is not None:
                yield replace(value.input, dest=value.current)

    def sample_readings(self, spec: Resource, now: float) -> dict[Path, Any]:
        """Forecasts are series."""
        from kvagents.http.simulated import made_up_forecast

        readings: dict[Path, Any] = {}
        for value in spec.values:
            if value.selector.time is not None:
                forecast = made_up_forecast(value.input.unit, now)
                readings[value.input.dest] = forecast.as_value()
                if value.current is not None:
                    readings[value.current] = forecast.at(now)
        return readings

    def in_trial(self, path: Path, spec: Resource) -> Resource | Withheld:
        """Make only GET requests."""
        if spec.request.body:
            return Withheld("a POST request may change something")
        return spec

    async def run(self, path: Path, spec: Resource, link: Link) -> None:
        """Poll one resource."""
        async with HttpClient(link.machine) as http:
            await Poller(link, spec, http).run()
