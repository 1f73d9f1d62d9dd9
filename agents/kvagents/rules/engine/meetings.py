"""Merges the state of a rule with the state that another host has stored during a partition. Pure.

The actions of the other host as the only lead are facts, and so is a question that a person may have seen. This host
takes over the facts. The other host's actions beside this host's instance are decisions, which are made again here.

For example, attic lowers a setpoint from 21 to 7 for an open window, and loses power. cellar starts on an older copy,
runs the same rule, and notes 7 as the value to restore. When attic returns, cellar takes over its note of 21.
"""

from __future__ import annotations

from collections.abc import Iterator
from datetime import datetime

from kvagents.framework.planning.stored_times import FIRST_DATE
from kvagents.framework.toolbox.inbox import entry_of
from kvagents.rules.arbitration import borrowing
from kvagents.rules.model.current_run import QUESTION
from kvagents.rules.model.footprint import is_level
from kvagents.rules.model.running import Running
from kvagents.rules.model.state import State, Want
from kvagents.rules.parsing.rule import ANSWER, Rule, Write
from kvnode.core.path import Path


def continues_from(rule: Rule, own: State, other: State, started: datetime) -> bool:
    """Return True if a rule continues from the `other` state. This instance has run since `started`."""
    known = {run.time for run in own.runs}
    if not other.runs or other.runs[0].time in known:
        return False
    ran_at = other.runs[0].time
    if any(ran_at < time < started for time in known):
        return False  # the other host is the one that is behind
    if not _has_run_unseen(own, other):
        is_first_run = rule.is_state and own.since is None and other.active
        return ran_at < started or is_first_run or question_of(other) is not None
    has_given_back = not own.active and other.active and bool(borrowing.hidden_values(own, other))
    return ran_at < started and has_given_back


def _has_run_unseen(state: State, other: State) -> bool:
    """Return True if the `other` state lacks the last run of this one."""
    return bool(state.runs) and all(run.time != state.runs[0].time for run in other.runs)


def undelivered(running: Running, other: State) -> Iterator[tuple[Write, Want]]:
    """Yield the fixed levels of a scene that only the other host has run, and could not deliver.

    This host has not heard the trigger, and so cannot make the decision again.
    """
    rule = running.rule
    if rule.is_state or rule.is_sequence or rule.is_on_trial:
        return
    if _has_run_unseen(running.state, other) or not _has_run_unseen(other, running.state):
        return
    for write in rule.writes:
        want = other.wants.get(write.path)
        if want is None or want.is_done or want.is_waiting:
            continue
        if write.is_constant and write.value == want.value and is_level(rule, write):
            yield write, want


def corrections(running: Running, other: State, started: datetime) -> dict[Path, object]:
    """Return the right values for the outputs that this host has set in a run which the other had ended."""
    own = running.state
    values = {}
    for write in running.rule.writes:
        want = own.wants.get(write.path)
        is_wanted_anyway = running.rule.is_state and write.path in other.wants
        if want is None or want.time < started or is_wanted_anyway:
            continue
        if write.path in other.runs[0].wrote:
            values[write.path] = other.runs[0].wrote[write.path]
        elif write.command in own.undo_values:
            values[write.path] = own.undo_values[write.command]
    return values


def take_facts(running: Running, other: State, started: datetime) -> bool:
    """Correct a rule's own state by the `other` host's facts. Return True if that host's last run must be undone."""
    if running.unsure_until is not None:
        running.activation.merge(other, started)
    borrowing.merge(running, other)
    running.on_merge()
    return running.run.merge(other, question_of(other) or _answered_question(running.state, other))


def question_of(state: State) -> Path | None:
    """Return the question that a stored run waits for."""
    return None if state.progress is None else state.progress.given.get(QUESTION)


def _answered_question(own: State, other: State) -> Path | None:
    """Return the question of the other host's last run, if the answer came after this host's own question."""
    if not own.runs or not other.runs:
        return None
    answer = other.runs[0].inputs.get(ANSWER)
    if answer is None or answer.get("time", FIRST_DATE) < own.runs[0].time:
        return None
    for path, message in other.runs[0].sent.items():
        if isinstance(message, dict) and QUESTION in message:
            return entry_of(path, message[QUESTION])
    return None
