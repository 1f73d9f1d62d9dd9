"""Finds out when the house has made a change, and for how long a difference has lasted. Pure."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from datetime import datetime, timedelta
from typing import Final

from kvagents.rules.simulation.comparison import Expectation, Observation
from kvagents.rules.trial.findings import Difference

UNDER_WAY: Final = timedelta(seconds=5)
"""The positions that a motor reports within this time of each other belong to one movement."""
RELATED: Final = timedelta(hours=3)
"""A change that is further from a rule's trigger or step is taken to have nothing to do with it."""


def movement(reports: Sequence[Observation], one: Observation, *, has_motor: bool) -> list[Observation]:
    """Return the reports that belong to the same change as `one`, in order."""
    if not has_motor or one not in reports:
        return [one]
    first = last = reports.index(one)
    while first > 0 and reports[first].time - reports[first - 1].time <= UNDER_WAY:
        first -= 1
    while last + 1 < len(reports) and reports[last + 1].time - reports[last].time <= UNDER_WAY:
        last += 1
    return list(reports)[first : last + 1]


def forerunner(reports: Sequence[Observation], expectation: Expectation) -> Observation | None:
    """Return the change that has given the house a rule's value beforehand, unless another rule explains it."""
    earlier = [report for report in reports if report.time <= expectation.time]
    if not earlier:
        return None
    last = earlier[-1]
    is_real = last.before is not None and expectation.is_close(expectation.value, last.value)
    return last if is_real and not last.is_paired and expectation.time - last.time <= RELATED else None


def lasted_s(
    difference: Difference, settled: datetime, reports: Iterable[Observation], steps: Iterable[Expectation]
) -> float | None:
    """Return the time until the next change after it has `settled`, or the next step of a rule. None if it goes on."""
    ends = [report.time for report in reports if report.time > settled]
    ends += [step.time for step in steps if step.time > difference.time and str(step.path) == difference.path]
    return (min(ends) - difference.time).total_seconds() if ends else None
