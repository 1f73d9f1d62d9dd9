"""Decides which bindings run in a trial, and stands in for the others."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass

import anyio

from kvagents.framework.driving.held_back import hold_back
from kvagents.framework.kind import AgentKind, Spec
from kvagents.framework.link import Link
from kvagents.framework.planning.attributes import Output
from kvagents.framework.planning.use import WRITES, uses_of
from kvagents.framework.planning.withheld import Withheld
from kvagents.framework.supervision.connection import Connection
from kvnode.core.path import Path
from kvnode.model.roles import Role
from kvnode.model.sources import Quality
from kvnode.model.trial import HouseTrial


@dataclass(frozen=True, slots=True)
class NotStarted:
    """A binding that is withheld, with the `entries` that configure its points."""

    reason: str
    entries: tuple[Path, ...]
    outputs: tuple[Output, ...]

    async def stand_in(self, link: Link) -> None:
        """Say why its points have no values, and answer their commands, until cancelled."""
        link.begin(())
        link.up()
        for entry in self.entries:
            link.reporter.doubt(entry, Quality.MISSING, f"it is not started in a trial: {self.reason}")
        try:
            async with anyio.create_task_group() as tasks:
                for output in self.outputs:
                    tasks.start_soon(hold_back, link, output)
                await anyio.sleep_forever()
        finally:
            for entry in self.entries:
                link.reporter.trust(entry)


def split_for_trial(
    kind: AgentKind[Spec], bindings: Mapping[Path, Spec], trial: HouseTrial
) -> tuple[Mapping[Path, Spec], dict[Path, NotStarted]]:
    """Return the bindings that run, as they run, and those that are not started. Pure."""
    if not trial.is_on:
        return bindings, {}
    live = _live(kind, bindings, trial)
    running: dict[Path, Spec] = {}
    not_started = {}
    for path, spec in bindings.items():
        answer = spec if path in live else _ask(kind, path, spec)
        if not isinstance(answer, Withheld):
            running[path] = answer
        elif answer.device is not None and any(other.is_below(answer.device) for other in live):
            running[path] = spec
        else:
            flows = list(filter(None, kind.flows(spec)))
            outputs = tuple(flow for flow in flows if isinstance(flow, Output))
            not_started[path] = NotStarted(answer.reason, tuple(flow.path for flow in flows), outputs)
    return running, not_started


def guests_of(kind: AgentKind[Spec], bindings: Mapping[Path, Spec], trial: HouseTrial) -> frozenset[Connection]:
    """Return the connections of which no binding has been handed over. Pure."""
    if not trial.is_on:
        return frozenset()
    needed = {kind.connection(bindings[path]) for path in _live(kind, bindings, trial)}
    return frozenset(filter(None, map(kind.connection, bindings.values()))) - needed


def _live(kind: AgentKind[Spec], bindings: Mapping[Path, Spec], trial: HouseTrial) -> set[Path]:
    return {path for path, spec in bindings.items() if not trial.holds_back(path, *_points(kind, spec))}


def _points(kind: AgentKind[Spec], spec: Spec) -> Iterator[Path]:
    return (use.target for use in uses_of(*kind.flows(spec)) if isinstance(use.target, Path))


def _ask(kind: AgentKind[Spec], path: Path, spec: Spec) -> Spec | Withheld:
    """Ask the kind. A controller that writes to an MQTT topic would reach a device without any driver."""
    answer = kind.in_trial(path, spec)
    if answer is spec and kind.role is Role.CONTROLLER:
        written = (use.pattern.prefix for use in kind.uses(path, spec) if use.mode == WRITES)
        if any(target[:1] == ("mqtt",) for target in written):
            return Withheld("it publishes MQTT messages")
    return answer
