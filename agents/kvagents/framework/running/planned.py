"""The plan of an agent, with all that follows from it. Pure, and without the imports of a running agent."""

from __future__ import annotations

import gc
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Generic

from kvagents.framework.kind import AgentKind, Spec
from kvagents.framework.planning.attributes import Input, Output
from kvagents.framework.planning.config import Config, Plan, Problem
from kvagents.framework.planning.declare import misfits, sources_of
from kvagents.framework.planning.presses import may_command
from kvagents.framework.running.trial import NotStarted, split_for_trial
from kvagents.framework.supervision.supervise import describe
from kvnode.core.path import Path
from kvnode.model.sources import Source
from kvnode.model.trial import HouseTrial


@dataclass(frozen=True, slots=True)
class Planned(Generic[Spec]):
    """A plan, the buses for it, the entries that configure its connections, and the points of each binding."""

    plan: Plan[Spec]
    buses: frozenset[Path] = frozenset()
    connections: frozenset[Path] = frozenset()
    points: Mapping[Path, Mapping[Path, Source]] = field(default_factory=dict)
    not_started: Mapping[Path, NotStarted] = field(default_factory=dict)
    """The bindings that a trial has taken out of the plan."""
    addresses: Sequence[tuple[Output, str]] = ()
    """The outputs that keep their values, each with its address."""
    commanding: Sequence[Input] = ()
    """The inputs that give commands if their ``dest`` is a command path."""


def planned(kind: AgentKind[Spec], config: Config, trial: HouseTrial | None = None) -> Planned[Spec]:
    """Plan the configuration.

    A bug in the agent is reported as a problem, so that any configuration can be fixed without a restart.
    """
    was_collecting = gc.isenabled()
    gc.disable()  # nearly all that a plan allocates stays, so looking for garbage meanwhile only costs time
    try:
        plan = kind.plan(config)
        running, not_started = split_for_trial(kind, plan.bindings, trial or HouseTrial())
        specs = running.values()
        buses = frozenset(bus for bus in map(kind.bus, specs) if bus is not None)
        connections = frozenset(found.path for found in map(kind.connection, specs) if found is not None)
        agent = "/".join(map(str, config.root[1:]))
        flows = {path: list(kind.flows(spec)) for path, spec in plan.bindings.items()}
        points = {path: sources_of(agent, own) for path, own in flows.items()}
        problems = dict.fromkeys(problem for own in flows.values() for problem in misfits(own))
        plan = replace(plan, bindings=running, problems=(*plan.problems, *problems))
        addresses = [pair for path, spec in running.items() for pair in _addresses(kind, spec, flows[path])]
        commanding = [flow for own in flows.values() for flow in own if isinstance(flow, Input) and may_command(flow)]
        return Planned(plan, buses, connections, points, not_started, addresses, commanding)
    except Exception as error:
        code, message, _ = describe(error)
        return Planned(Plan({}, (Problem(config.root, message, code=code),)))
    finally:
        if was_collecting:
            gc.enable()


def _addresses(kind: AgentKind[Spec], spec: Spec, flows: Sequence[object]) -> Iterator[tuple[Output, str]]:
    for flow in flows:
        if isinstance(flow, Output) and not flow.rules.is_action:
            address = kind.output_address(spec, flow)
            if address is not None:
                yield flow, address
