"""The part of ``kv plan`` and ``kv apply`` that concerns a trial."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any

from kvagents.framework.running.survey import Survey
from kvagents.framework.running.trial import split_for_trial
from kvhouse.planning.checks import Checked
from kvhouse.planning.tree import rows_below
from kvnode.cli.session import CommandSession
from kvnode.core.path import Path
from kvnode.data._trial import NOTICE, TRIAL, TRIED, HouseTrial


def not_started(survey: Survey, trial: HouseTrial) -> dict[Path, str]:
    """Return the reason for each binding that a trial does not start. Pure."""
    reasons: dict[Path, str] = {}
    for root, planned in survey.plans.items():
        _, withheld = split_for_trial(survey.kinds[root], planned.plan.bindings, trial)
        reasons |= {path: binding.reason for path, binding in withheld.items()}
    return reasons


def by_reason(reasons: Mapping[Path, str]) -> Iterator[str]:
    """Yield one line for the bindings that share their parent and their reason. Pure."""
    groups: dict[tuple[Path, str], list[Path]] = {}
    for path, reason in reasons.items():
        groups.setdefault((path.parent if len(path) > 3 else path, reason), []).append(path)
    for (parent, reason), paths in groups.items():
        subject = paths[0] if len(paths) == 1 else f"{len(paths)} entries below {parent}"
        yield f"{subject}: {reason}"


def trial_notes(checked: Checked, present: Mapping[Path, Any]) -> list[str]:
    """Say what a trial leaves out, or that the plan ends it. `present` are the entries in the tree. Pure."""
    trial = HouseTrial.of({**checked.house.entries, **checked.foreign})
    if trial.is_on:
        return [
            NOTICE,
            *(f"not started in the trial: {line}" for line in by_reason(not_started(checked.survey, trial))),
        ]
    if HouseTrial.of(present).is_on:
        return ["this ends the trial: all rules and agents will act, so turn off the automations that they replace"]
    return []


async def ended_entries(link: CommandSession, changed: set[Path], kept: Mapping[Path, Any]) -> list[Path]:
    """Return the hand-overs and results to delete, if the `changed` entries start or end a trial."""
    if TRIAL not in changed:
        return []
    present = [*await rows_below(link, TRIAL), *await rows_below(link, TRIED)]
    return [path for path in present if path not in changed and path not in kept]
