"""Warns of configuration that is well formed, and wrong only in relation to something else. Pure.

It finds attributes without an effect, contradictions, names that match nothing, and inputs that share a path.
``kv plan`` asks here, and the commands that work on the tree do so through :mod:`.lint_tree`. These warnings are not
among the problems of a plan, so they stop no binding and open no error.
"""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Collection, Iterator, Mapping
from functools import cache, partial
from typing import Any, Final

from kvagents.framework.kind import AgentKind
from kvagents.framework.planning.attributes import Input, Output
from kvagents.framework.planning.config import Config, Plan, Problem
from kvagents.framework.planning.contradictions import contradictions, copied_outputs, duplicates
from kvagents.framework.planning.dependencies import SHARED_SCHEMA, attributes_of, idle_attributes
from kvagents.framework.planning.known_names import PATH_SORTS, KnownNames, names_in
from kvagents.framework.planning.presses import is_named_for_commands, may_command
from kvagents.framework.planning.use import WRITES
from kvagents.framework.running.survey import SHARED_DEST, Survey
from kvnode.core.path import Path
from kvnode.data.schemas import read_schema, schema_file
from kvnode.data.subtrees import ABOUT, SOURCES
from kvnode.model.device_model import find_devices
from kvnode.model.literals import UNKNOWN_NAME
from kvnode.model.points import Points
from kvnode.model.roles import Role

_UNDECLARED: Final = frozenset(Path((top,)) for top in ("mqtt", "inv", "@"))
"""The subtrees whose values no configuration announces."""


def lint(survey: Survey, known: KnownNames) -> list[Problem]:
    """Return the warnings for all agents of a survey."""
    warnings = list(_shared_dests(survey))
    for root, kind in survey.kinds.items():
        config = Config(root, survey.configs[root])
        plan = survey.plans[root].plan
        if not _refused(plan):
            warnings += kind.warnings(config, plan)
        warnings += duplicates(config, plan.bindings, _schema_of(kind) or SHARED_SCHEMA)
        outputs = (flow for spec in plan.bindings.values() for flow in kind.flows(spec) if isinstance(flow, Output))
        warnings += copied_outputs(config, outputs, _schema_of(kind) or SHARED_SCHEMA)
        for path, schema in _checked_entries(survey, config):
            if plan.bindings or config.has_below(root):  # otherwise the entries that inherit them are still to come
                warnings += idle_attributes(config, path, schema)
            warnings += contradictions(config, path, schema)
            for key, sort, name in _names(config, path, schema):
                if message := known.mismatch(sort, name):
                    warnings.append(Problem(path, message, key, UNKNOWN_NAME, is_warning=True))
    return list(dict.fromkeys(warnings))


def known_names(
    survey: Survey,
    entries: Mapping[Path, Any],
    *,
    values: Collection[Path],
    hosts: Collection[str],
    job_hosts: Collection[str] = (),
) -> KnownNames:
    """Join the paths that the agents of a survey provide with those that the `entries` declare, and other `values`."""
    paths = {*values, *survey.points}
    paths.update(Path(path[2:]) for path in entries if path.is_below(ABOUT) or path.is_below(SOURCES))
    subtrees = {*survey.awaiting, *_UNDECLARED}
    for use in survey.uses:
        is_provider = use.takes_commands or (use.mode == WRITES and not use.is_exclusive)
        if not is_provider or not isinstance(use.target, Path):
            continue
        if use.below:
            subtrees.add(use.target)
        elif use.takes_commands or use.is_needed or survey.role_of(use.entry) is not Role.CONTROLLER:
            paths.add(use.target)
    for root, planned in survey.plans.items():
        for spec in planned.plan.bindings.values():
            paths.update(survey.kinds[root].computed(spec))
    return KnownNames(
        paths, subtrees, hosts, find_devices=cache(partial(_device_paths, survey, entries)), job_hosts=job_hosts
    )


def _device_paths(survey: Survey, entries: Mapping[Path, Any]) -> list[Path]:
    points = Points()
    declarations = {SOURCES / path: source.value() for path, source in survey.points.items()}
    for path, value in {**entries, **declarations}.items():
        points.take(path, value)
    return [device.path for device in find_devices(points).values()]


def named_paths(survey: Survey) -> Iterator[str]:
    """Yield the paths and patterns that :func:`lint` will look up."""
    for root in survey.kinds:
        config = Config(root, survey.configs[root])
        for path, schema in _checked_entries(survey, config):
            yield from (name for _, sort, name in _names(config, path, schema) if sort in PATH_SORTS)


def _names(config: Config, path: Path, schema: str) -> Iterator[tuple[str, str, str]]:
    for key, value in config.own(path).items():
        for sort, name in names_in(value, attributes_of(schema).get(key, {})):
            yield key, sort, name


def _checked_entries(survey: Survey, config: Config) -> Iterator[tuple[Path, str]]:
    """Yield the entries that are enabled and have no graver problem, each with the name of its schema."""
    schema = _schema_of(survey.kinds[config.root])
    if schema is None:
        return
    subtrees = read_schema(schema).get("x-subtrees", {})
    refused = _refused(survey.plans[config.root].plan)
    for path in config:
        if config.attribute(path, "enabled") is False or not refused.isdisjoint(config.chain(path)):
            continue
        if path != config.root:
            yield path, subtrees.get(path[len(config.root)], schema)
        else:
            yield path, schema


def _refused(plan: Plan[Any]) -> set[Path]:
    return {problem.path for problem in plan.problems if not problem.is_warning}


def _schema_of(kind: AgentKind[Any]) -> str | None:
    """Return the name of a kind's schema. Of a driver from a plug-in, only the shared attributes are known."""
    if kind.schema is not None and schema_file(f"{kind.schema}.schema.json").is_file():
        return kind.schema
    return SHARED_SCHEMA if kind.role is Role.DRIVER else None


def followed_switches(survey: Survey) -> list[tuple[Input, Output]]:
    """Return each switch that an output's point takes its commands from, at a path that is not named for commands."""
    flows = [
        flow
        for root, planned in survey.plans.items()
        for spec in planned.plan.bindings.values()
        for flow in survey.kinds[root].flows(spec)
    ]
    command_paths = {source.set for source in survey.points.values()}
    inputs = (flow for flow in flows if isinstance(flow, Input) and flow.dest in command_paths)
    switches = {flow.dest: flow for flow in inputs if may_command(flow) and not is_named_for_commands(flow.dest)}
    return [(switches[flow.src], flow) for flow in flows if isinstance(flow, Output) and flow.src in switches]


def _shared_dests(survey: Survey) -> Iterator[Problem]:
    """Warn at each entry whose value another one overwrites. Several buttons may send their presses to one path."""
    writers: defaultdict[Path, dict[Path, None]] = defaultdict(dict)
    for root, planned in survey.plans.items():
        for spec in planned.plan.bindings.values():
            flows = list(survey.kinds[root].flows(spec))
            inputs = Counter((flow.path, flow.dest) for flow in flows if isinstance(flow, Input))
            for (entry, dest), count in inputs.items():
                if count > 1:
                    yield Problem(entry, f"two of its values go to {dest}", code=SHARED_DEST, is_warning=True)
            for flow in flows:
                if isinstance(flow, Input):
                    if not flow.is_event and flow.dest in survey.points:
                        writers[flow.dest][flow.path] = None
                elif flow is not None and flow.state is not None:
                    writers[flow.state][flow.path] = None
    for dest, entries in writers.items():
        first, *others = entries
        if others:
            yield Problem(first, f"{others[0]} writes {dest} too", code=SHARED_DEST, is_warning=True)
        for entry in others:
            yield Problem(entry, f"{first} writes {dest} too", code=SHARED_DEST, is_warning=True)
