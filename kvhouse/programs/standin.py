"""Stand-ins for ``kv up --simulate``: agents that declare the points of a real kind, but open nothing.

A kind that declares no tie to the outside runs as it is, and any kind can name a stand-in of its own.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace
from functools import partial
from typing import Any, Final

import anyio

from kvagents.framework.driving.drive import drive
from kvagents.framework.errors import Failed, shown
from kvagents.framework.kind import AgentKind
from kvagents.framework.link import Link
from kvagents.framework.planning.attributes import Input, Output
from kvagents.framework.planning.config import Config, Plan
from kvagents.framework.planning.convert import IDENTITY
from kvagents.framework.planning.declare import sources_of
from kvagents.framework.readings.feed import Feed
from kvagents.framework.running.survey import Survey
from kvhouse.files.model import House
from kvnode.core.path import Path
from kvnode.model.kinds import kinds
from kvnode.model.literals import Domain
from kvnode.model.sources import ACTION, Source
from kvnode.model.units import conversion

TYPICAL: Final = {"°C": 20, "V": 230, "Hz": 50, "hPa": 1013, "ppm": 450, "lx": 100, "EUR/kWh": 0.3}
"""First readings, by unit. Other numbers start at 0."""


def first_value(source: Source) -> Any:
    """Return a plausible first reading of a point, or None if it has none. Pure."""
    kind = kinds().get(source.kind or "")
    if source.event or source.accepts == ACTION:
        return None
    if source.options:
        return source.options[0]
    if kind is None:
        return False if source.unit is None else TYPICAL.get(source.unit, 0)
    if kind.type != "number":
        return {"boolean": False, "text": ""}.get(kind.type)
    value = 50 if kind.unit == "%" and source.set is None else TYPICAL.get(kind.unit or "", 0)
    convert = conversion(kind.unit, source.unit)
    return value if convert is None else convert(value)


def first_inputs(house: House, found: Survey) -> dict[Path, Any]:
    """Return a first value for each input that has a kind but no agent, since nobody else would set it. Pure."""
    inputs = {use.target for use in found.uses if use.is_needed} - found.points.keys()
    values = {}
    for path, item in house.values.items():
        given = item.value or {}
        if path in inputs and "kind" in given and "initial" not in given:
            options = tuple(given.get("options", ()))
            values[path] = first_value(Source("", path, kind=given["kind"], unit=given.get("unit"), options=options))
    return {path: value for path, value in values.items() if value is not None}


class StandIn(AgentKind[Any]):
    """Plans like the `real` kind. Outputs obey at once, and inputs keep the value that the user sets."""

    def __init__(self, real: AgentKind[Any]) -> None:
        self._real: Final = real

    def plan(self, config: Config) -> Plan[Any]:
        """The plan of the real kind."""
        return self._real.plan(config)

    def flows(self, spec: Any) -> Iterable[Input | Output]:
        """The real flows, whose values never go stale."""
        flows = [flow for flow in self._real.flows(spec) if flow is not None]
        return [replace(flow, stale_after_s=None) if isinstance(flow, Input) else flow for flow in flows]

    async def run(self, path: Path, spec: Any, link: Link) -> None:
        """Report a first value for each point, and carry out commands."""
        flows = [replace(flow, converter=IDENTITY) for flow in self.flows(spec)]
        sources = sources_of("", self.flows(spec))
        first = {point: first_value(source) for point, source in sources.items()}
        first.update(self._real.sample_readings(spec, link.wall().timestamp()))
        switches = {source.set for source in sources.values() if _is_switch(source)}
        feeds = [(flow, Feed(link, flow)) for flow in flows if isinstance(flow, Input)]
        link.up()
        for flow, feed in feeds:
            if first[flow.dest] is not None:
                feed.tell(first[flow.dest])
        by_command = {flow.set: feed for flow, feed in feeds}
        async with anyio.create_task_group() as tasks:
            for output in (flow for flow in flows if isinstance(flow, Output)):
                state = None if output.state is None else first.get(output.state)
                obey = partial(_switch if output.src in switches else _obey, by_command.get(output.src))
                tasks.start_soon(partial(drive, link, output, obey, read=partial(_obey, None, state)))
            await anyio.sleep_forever()


def _is_switch(source: Source) -> bool:
    return source.accepts != ACTION and Domain(kinds().get(source.kind or ""), None, source.options).type == "boolean"


async def _switch(feed: Feed | None, value: Any) -> Any:
    if value not in (False, True):
        raise Failed("bad_value", f"expected true or false, not {shown(value)}")
    return await _obey(feed, value)


async def _obey(feed: Feed | None, value: Any) -> Any:
    if feed is not None:
        feed.tell(value)
    return value


def simulated(real: AgentKind[Any]) -> AgentKind[Any]:
    """Return the kind to run in a simulation."""
    if (own := real.simulated()) is not None:
        return own
    made: AgentKind[Any] = type("StandIn", (StandIn,), {"kind": real.kind, "reads": real.reads})(real)
    return made
