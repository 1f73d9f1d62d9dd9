"""The part of ``kv plan`` and ``kv apply`` that concerns a trial."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any

from kvagents.framework.running.survey import Survey
from kvagents.framework.running.trial import split_for_trial
from kvhouse.planning.checks import Checked
from kvhouse.trial.subjects import name_of
from kvnode.core.path import Path
from kvnode.model.trial import NOTICE, HouseTrial, hand_overs_in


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
            *left_without_owner(present),
            *(f"not started in the trial: {line}" for line in by_reason(not_started(checked.survey, trial))),
        ]
    if HouseTrial.of(present).is_on:
        return ["this ends the trial: all rules and agents will act, so turn off the automations that they replace"]
    return []


def left_without_owner(present: Mapping[Path, Any]) -> list[str]:
    """Say what nothing controls if a trial starts in a house with these entries. Pure."""
    if HouseTrial.of(present).is_on or not any(path[:1] == ("agent",) for path in present):
        return []
    lines = ["outputs that kvnode has set get their fail_safe value; those without one stay as they are"]
    for hand_over in hand_overs_in(present).values():
        if hand_over.automation is not None:
            lines.append(f"{hand_over.automation} is off too; kv trial take-back {name_of(hand_over.of)} turns it on")
    return lines
