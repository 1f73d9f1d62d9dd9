"""Turns a rule into one that reaches no device. Pure.

Its commands go to ``@.tried.NAME.commands.SRC``, which nothing obeys. No agent keeps a record there, so no change in
the house counts as a manual change, and the rule competes only with other rules on trial.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import replace
from typing import Any, Final

from kvagents.rules.parsing.rule import Rule, Send, Step, Write
from kvagents.rules.simulation.comparison import RACE
from kvnode.core.path import Path
from kvnode.model.trial import TRIED

SAFETY_RANK: Final = 1_000_000
"""A safety rule places no hold in a trial, and outranks the others by this instead."""


def reaches_out(write: Write) -> bool:
    """Return True unless a write only sets a value of the house's own, such as a helper."""
    return write.command != write.path or write.path[0] == "mqtt" or write.path[-1] == "set"


def only_computes(rule: Rule) -> bool:
    """Return True for a rule that a trial need not hold back."""
    return rule.computes and not any(map(reaches_out, rule.writes))


def sends_of(rule: Rule) -> list[Send]:
    """Return the events in ``do`` and ``else``."""
    return [act for step in (*rule.do, *rule.otherwise) for act in step.acts if isinstance(act, Send)]


def real_path(path: Path) -> Path:
    """Return the device or the command path that a diverted one stands for."""
    return Path(path[len(TRIED) + 2 :]) if path.is_below(TRIED) else path


def changes_owner(rule: Rule, stored: Mapping[str, Any]) -> bool:
    """Return True if a rule has been handed over or taken back since its state was `stored`."""
    was_diverted = any(path[:2] == TRIED for path in stored.get("sets", ()))
    return was_diverted != any(write.command.is_below(TRIED) for write in rule.writes)


def on_trial(rule: Rule) -> Rule:
    """Return a rule as it runs in a trial."""
    if only_computes(rule):
        return rule
    top = TRIED / (rule.path[2], "commands")
    # The old controller's timer for "on for an hour" ends first, and switching off would cancel the rule's own.
    watches_output = any(write.path in rule.triggers for write in rule.writes)
    lead_s = RACE.total_seconds() if watches_output else 0.0
    return replace(
        rule,
        do=_diverted(rule.do, top),
        otherwise=_diverted(rule.otherwise, top),
        for_s=_shortened(rule.for_s, lead_s),
        edges=tuple(replace(edge, for_s=_shortened(edge.for_s, lead_s)) for edge in rule.edges),
        rank=rule.rank + SAFETY_RANK if rule.is_safety else rule.rank,
        hands_s=0.0,
        is_safety=False,
        is_on_trial=True,
        original=rule,
    )


def _shortened(delay_s: float, lead_s: float) -> float:
    return max(delay_s - lead_s, delay_s / 2)


def _diverted(steps: Iterable[Step], top: Path) -> tuple[Step, ...]:
    def divert(act: Write | Send) -> Write | Send:
        if isinstance(act, Write) and reaches_out(act):
            return replace(act, command=top / act.command, device=top / act.device)
        return act

    return tuple(replace(step, acts=tuple(map(divert, step.acts))) for step in steps)
