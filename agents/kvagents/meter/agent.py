"""The agent kind ``meter``."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass
from typing import ClassVar, Final

from kvagents.framework import (
    IDENTITY,
    AgentKind,
    AttributeProblem,
    Config,
    Details,
    Feed,
    Filter,
    Input,
    Link,
    Option,
    Plan,
    Problem,
    Role,
    Tie,
    Withheld,
    attribute_errors,
    checker_for,
    local_bus,
    network_bus,
    path_text,
    plan_bindings,
    read_meaning,
    read_path,
)
from kvagents.meter.line import TIMEOUT_S, MeterLine, listen
from kvagents.meter.telegram import Telegram, kind_of
from kvnode.core.path import Path, Pattern
from kvnode.model.literals import UNUSED
from kvnode.model.sources import PartOf

HINT: Final = '{"port": "/dev/ttyUSB0", "dest": "home.grid"}'
LIVE: Final = ("power", "current", "voltage", "frequency")
"""The kinds that change with every telegram. They are kept off the disk."""
LIVE_FILTER: Final = Filter(heartbeat_s=3)
TOTAL_FILTER: Final = Filter(delta=0.01, heartbeat_s=60)
TOTAL_STALE_S: Final = 600.0


@dataclass(frozen=True, slots=True)
class MeterSpec:
    """One meter."""

    path: Path
    line: MeterLine
    dest: Path
    is_grid: bool

    def input(self, part: str) -> Input:
        """The flow of one reading, such as ``power.l1``."""
        kind, unit = read_meaning({"kind": kind_of(part)})
        filter, stale_s = (LIVE_FILTER, self.line.timeout_s) if kind in LIVE else (TOTAL_FILTER, TOTAL_STALE_S)
        below, details = tuple(part.split(".")), Details(device=PartOf(self.dest, "meter"))
        return Input(self.path / below, self.dest / below, IDENTITY, filter, stale_s, kind, unit, details=details)


class Meter(AgentKind[MeterSpec]):
    """Each entry with a ``port`` is a meter."""

    kind: ClassVar[str] = "meter"
    is_named_after_host: ClassVar[bool] = True
    summary: ClassVar[str] = "Household electricity meters with a P1 port (DSMR) or an optical interface (SML)"
    role = Role.DRIVER
    tie = Tie.DIALS
    schema: ClassVar[str] = "agent-meter"
    devices: ClassVar[tuple[str, ...]] = ("serial",)
    options: ClassVar[tuple[Option, ...]] = (
        Option(
            "port", "DEVICE|HOST:PORT", "the serial port, or a network adapter", lambda text: str(MeterLine.parse(text))
        ),
        Option("dest", "PATH", "write values below this path", path_text),
    )

    def plan(self, config: Config) -> Plan[MeterSpec]:
        """One binding for each meter."""
        plan = plan_bindings(config, checker_for(self.schema), _read_meter, HINT)
        volatile = (f"{Pattern.exact(spec.dest / kind).text}.#" for spec in plan.bindings.values() for kind in LIVE)
        return Plan(plan.bindings, plan.problems, tuple(volatile))

    def warnings(self, config: Config, plan: Plan[MeterSpec]) -> Iterable[Problem]:
        """A speed for a meter on the network."""
        for path, spec in plan.bindings.items():
            if "baud" in config.own(path) and self.bus(spec)[0] == "tcp":
                yield Problem(path, "has no effect on a network adapter; set it there", "baud", UNUSED, is_warning=True)

    def flows(self, spec: MeterSpec) -> tuple[Input]:
        """Its power. The other readings are declared when the meter sends them."""
        return (spec.input("power"),)

    def bus(self, spec: MeterSpec) -> Path:
        """The line, which only one agent can read."""
        address = spec.line.address
        return local_bus(spec.line.device) if address is None else network_bus(address.host, address.port)

    def in_trial(self, path: Path, spec: MeterSpec) -> MeterSpec | Withheld:
        """Listen to network adapters."""
        if spec.line.address is None:
            return Withheld("only one program can read a serial port")
        return spec

    async def run(self, path: Path, spec: MeterSpec, link: Link) -> None:
        """Read the meter until cancelled."""
        feeds: dict[str, Feed] = {}
        refusal = ""

        def take(telegram: Telegram) -> bool:
            nonlocal refusal
            if not feeds:
                link.up()
            readings = telegram.readings(is_grid=spec.is_grid)
            for part, value in readings.items():
                if part not in feeds:
                    feeds[part] = Feed(link, spec.input(part))
                feeds[part].tell(value)
            before = refusal
            refusal = telegram.why_no_power() if spec.is_grid and "power" not in readings else ""
            if refusal and refusal != before:
                link.failed(path / "power", "no_power", refusal)
            return True

        await listen(spec.line, take)


def _read_meter(config: Config, path: Path) -> MeterSpec | None:
    if "port" not in config.own(path):
        if config.has_below(path):
            return None
        raise AttributeProblem("port", "missing: give a serial port, or HOST:PORT")
    given, dest = config.inherited(path), read_path(config, path, "dest")
    if dest is None:
        raise AttributeProblem("dest", "missing: give the path to write the values below")
    with attribute_errors("port"):
        line = MeterLine.parse(given["port"], given.get("baud"), given.get("timeout", TIMEOUT_S))
    return MeterSpec(path, line, dest, given.get("grid", True))
