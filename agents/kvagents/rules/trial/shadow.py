"""Turns a rule into one that reaches no device. Pure.

Its commands go to ``@.tried.NAME.commands.SRC``, which nothing obeys. No agent keeps a record there, so no change in
the house counts as a person's choice, and the rule competes only with other rules on trial.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace
from typing import Any, Final

from kvagents.rules.engine.state import State
from kvagents.rules.parsing.rule import Rule, Send, Step, Write, are_levels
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


def forget_trial(rule: Rule, state: State | None, stored: Any) -> None:
    """Carry a rule's state across a hand-over or a take-back. Its deadlines stay, and its last commands do not."""
    if state is None:
        return
    was_diverted = any(path[:2] == TRIED for path in stored.get("sets", ()))
    if was_diverted == any(write.command.is_below(TRIED) for write in rule.writes):
        return
    state.finish = {}
    state.owed = {}
    _keep_marks(rule, state)
    if rule.is_state and state.active:
        state.wants = {path: replace(want, held=True) for path, want in state.wants.items()}
    elif rule.is_state:
        state.wants = {}  # its ``else`` is over, and the house may have had other values since
    else:
        state.wants = {}
        state.repeat = None
        # The old controller finishes its run too. A value may be set twice, but a press or a message must not.
        if state.progress is not None and not are_levels(state.progress.remaining(rule)):
            state.progress = None


def _keep_marks(rule: Rule, state: State) -> None:
    """Give the marks of a rule's conditions their keys, which name a ``for`` that a trial shortens."""
    for edge in rule.edges:
        former = [key for key in state.edges if key.rpartition(" ")[0] == edge.condition.text]
        if edge.key not in state.edges and len(former) == 1:
            state.edges[edge.key] = state.edges.pop(former[0])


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
    )


def _shortened(delay_s: float, lead_s: float) -> float:
    return max(delay_s - lead_s, delay_s / 2)


def _diverted(steps: Iterable[Step], top: Path) -> tuple[Step, ...]:
    def divert(act: Write | Send) -> Write | Send:
        if isinstance(act, Write) and reaches_out(act):
            return replace(act, command=top / act.command, device=top / act.device)
        return act

    return tuple(replace(step, acts=tuple(map(divert, step.acts))) for step in steps)
