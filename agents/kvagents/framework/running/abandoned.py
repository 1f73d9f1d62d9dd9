"""Finds the devices that an edit takes away from their driver. Pure.

The driver ends what a program has set. :func:`~.edits.still_affected` keeps the devices that stay on all the same:
those that a person has switched on, and those that are out of reach.
"""

from __future__ import annotations

from collections.abc import Container, Iterator
from typing import NamedTuple

from kvagents.framework.planning.attributes import Output
from kvagents.framework.planning.output_rules import NOTHING
from kvagents.framework.planning.use import WRITES, Use
from kvagents.framework.running.edits import Unread
from kvagents.framework.running.survey import Survey
from kvnode.core.path import Path
from kvnode.model.roles import Role
from kvnode.model.trial import HouseTrial


class Abandoned(NamedTuple):
    """The `entry` no longer sets the device that is now behind `point`."""

    entry: Path
    point: Path
    value: Unread


class _Bound(NamedTuple):
    output: Output
    device: tuple[str, str]
    """The kind of its agent, and its address."""


def abandoned(before: Survey, after: Survey, trial: HouseTrial) -> Iterator[Abandoned]:
    """Yield the devices that lose their output. Those that the present `trial` holds back were never set."""
    setpoints = {use.target for use in (*before.uses, *after.uses) if use.is_exclusive}
    was_bound = _bound(before, setpoints)
    now_bound = _bound(after, setpoints)
    was_controlled = _controlled(before)
    now_controlled = _controlled(after)
    points_by_device = {bound.device: point for point, bound in now_bound.items()}
    for point, (output, device) in was_bound.items():
        if trial.holds_back(output.path, point):
            continue
        is_unchanged = point in now_bound and now_bound[point].device == device
        heir = point if is_unchanged else points_by_device.get(device)
        controllers = was_controlled.get(point, [])
        successors = [] if heir is None else now_controlled.get(heir, [])
        is_renamed = heir is not None and point not in now_bound
        if not (is_unchanged or is_renamed or successors):
            yield Abandoned(output.path, point, Unread(bool(controllers), output.rules.fail_safe is not NOTHING))


def forgotten(before: Survey, after: Survey) -> Iterator[tuple[Path, str]]:
    """Yield the controllers' entries whose outputs pass to other entries, with what they cannot hand on."""
    kept = _kept_by_name(after)
    outputs = {output for output, _ in kept.values()}
    for entry, (output, state) in _kept_by_name(before).items():
        if entry not in kept and output in outputs:
            yield entry, state


def _kept_by_name(survey: Survey) -> dict[Path, tuple[Path, str]]:
    kept: dict[Path, tuple[Path, str]] = {}
    for root, planned in survey.plans.items():
        for path, spec in planned.plan.bindings.items():
            kept.update(survey.kinds[root].kept_by_name(path, spec))
    return kept


def _bound(survey: Survey, setpoints: Container[object]) -> dict[Path, _Bound]:
    """Return the outputs that keep their values, by their points."""
    points = {(source.config, source.set): point for point, source in survey.points.items()}
    bound = {}
    for root, planned in survey.plans.items():
        for output, address in planned.addresses:
            point = points.get((output.path, output.src))
            if point is None and output.src in setpoints:  # without a reading, its lease shows its value
                point = output.src
            if point is not None:
                bound[point] = _Bound(output, (survey.kinds[root].kind, address or str(output.path)))
    return bound


def _controlled(survey: Survey) -> dict[Path, list[Use]]:
    """Return the writes of rules and controllers, by their points."""
    commanded = {source.set: point for point, source in survey.points.items()}
    controllers = {root for root, kind in survey.kinds.items() if kind.role is Role.CONTROLLER}
    writes: dict[Path, list[Use]] = {}
    for use in survey.uses:
        if use.mode == WRITES and isinstance(use.target, Path) and use.entry[:3] in controllers:
            writes.setdefault(commanded.get(use.target, use.target), []).append(use)
    return writes
