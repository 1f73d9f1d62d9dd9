"""Describes what an apply restarts, and the devices that this interrupts. Pure.

Nothing is judged here. :meth:`~kvhouse.host.lineup.Lineup.outdated_by` decides for programs, as it does for the
supervisor, and :func:`~kvagents.framework.planning.config.difference` for bindings, as it does for their agents.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping
from typing import Any, Final, NamedTuple

from kvagents.framework.planning.attributes import Output
from kvagents.framework.planning.config import difference
from kvagents.framework.planning.output_rules import NOTHING
from kvagents.framework.running.survey import Survey
from kvagents.framework.running.trial import split_for_trial
from kvagents.framework.toolbox.topics import EXACT
from kvhouse.host.hosts import name_of, root_of
from kvhouse.host.lineup import BROKER, NODE, WATCHER, Lineup
from kvnode.core.path import Path
from kvnode.model.literals import literal_text
from kvnode.model.trial import HouseTrial

MOST_NAMED: Final = 10
"""A line names this many devices without a ``fail_safe``. Other formats have them all."""


class Device(NamedTuple):
    """An output that is interrupted. It takes its `fail_safe` value meanwhile, unless that is NOTHING."""

    path: Path
    fail_safe: Any = NOTHING

    def row(self) -> dict[str, Any]:
        """Return it as JSON."""
        if self.fail_safe is NOTHING:
            return {"path": str(self.path)}
        return {"path": str(self.path), "fail_safe": self.fail_safe}


class Restart(NamedTuple):
    """A `program` that restarts on a `host`, or only one `binding` of it, wherever that runs."""

    program: str
    devices: list[Device]
    host: str = ""
    binding: Path | None = None
    moves: bool = False
    """True if it stops on this host, and goes on at another."""

    def lines(self) -> list[str]:
        """Describe it for people."""
        if self.binding is not None:
            lines = [f"restart {self.binding}"]
        elif self.moves:
            lines = [f"stop {self.program} on {self.host}, and run it only on other hosts"]
        else:
            lines = [f"restart {self.program} on {self.host}"]
        others = []
        for path, fail_safe in self.devices:
            if fail_safe is NOTHING:
                others.append(str(path))
            else:
                value = literal_text(fail_safe)
                lines.append(f"    interrupts {path}: fail_safe {value} for a moment, then put back")
        if others:
            more = f" and {len(others) - MOST_NAMED} more" if len(others) > MOST_NAMED else ""
            lines.append(f"    interrupts commands to {', '.join(others[:MOST_NAMED])}{more}")
        return lines

    def row(self) -> dict[str, Any]:
        """Return it as JSON."""
        row: dict[str, Any] = {"program": self.program}
        if self.binding is None:
            row |= {"host": self.host, "moves": self.moves}
        else:
            row["binding"] = str(self.binding)
        return row | {"devices": [device.row() for device in self.devices]}


class Agents(NamedTuple):
    """The agents of a house before or after an apply."""

    survey: Survey
    trial: HouseTrial

    def bindings(self, root: Path) -> Mapping[Path, Any]:
        """Return the bindings that an agent runs."""
        if root not in self.survey.plans:
            return {}
        running, _ = split_for_trial(self.survey.kinds[root], self.survey.plans[root].plan.bindings, self.trial)
        return running

    def devices(self, root: Path, only: Collection[Path] | None = None) -> list[Device]:
        """Return the outputs that an agent drives, or `only` these of its bindings."""
        if root not in self.survey.plans:
            return []
        planned = self.survey.plans[root]
        devices = {}
        for binding in planned.plan.bindings if only is None else only:
            spec = planned.plan.bindings.get(binding)
            if spec is None:
                continue
            points = {source.set: point for point, source in planned.points[binding].items()}
            for output in self.survey.kinds[root].flows(spec):
                if isinstance(output, Output):
                    point = points.get(output.src, output.src)
                    if not self.trial.holds_back(output.path, point):
                        devices[point] = Device(point, output.rules.fail_safe)
        return sorted(devices.values(), key=lambda device: device.path.key)

    def behind_broker(self, root: Path) -> set[Path]:
        """Return the bindings of an agent that use MQTT topics."""
        uses = (use for use in self.survey.uses if use.entry.is_below(root))
        return {use.entry for use in uses if use.pattern.prefix[:1] == (EXACT,)}


def of_programs(
    running: Lineup, wanted: Lineup, before: Agents, after: Agents, active: Collection[str]
) -> list[Restart]:
    """Return the restarts on one host, whose `active` agents drive their devices. A removed program has none."""
    roots = [root_of(name) for name in sorted(active)]
    restarts = []
    for name in sorted(running.outdated_by(wanted) - {WATCHER}):
        moves = name not in wanted.programs
        if moves and not (running.programs[name].name and root_of(name) in after.survey.plans):
            continue
        devices = []
        if name == NODE:
            for root in roots:
                devices += _left_alone(before.devices(root))
        elif name == BROKER:
            for root in roots:
                devices += _left_alone(before.devices(root, before.behind_broker(root)))
        elif name in active:
            devices = before.devices(root_of(name))
        restarts.append(Restart(name, devices, running.host, moves=moves))
    return restarts


def of_bindings(root: Path, before: Agents, after: Agents, with_new_secrets: Collection[Path]) -> Iterator[Restart]:
    """Yield the bindings of a running agent that restart, as far as they drive devices or have new secrets."""
    wanted = after.bindings(root)
    stopping = {*difference(before.bindings(root), wanted).stop, *with_new_secrets}
    for binding in sorted(stopping & wanted.keys(), key=lambda path: path.key):
        devices = _left_alone(before.devices(root, [binding]))
        if devices or binding in with_new_secrets:
            yield Restart(name_of(root), devices, binding=binding)


def _left_alone(devices: Iterable[Device]) -> list[Device]:
    """Only the stop of a whole agent sends ``fail_safe`` values."""
    return [Device(device.path) for device in devices]
