"""Merges the state of a rule with the one that another host has stored while they were apart. Pure.

What the other host did as the only lead has happened, and so has a question that a person may have seen. Those are
facts, which this host takes over. What it did beside this host's instance is a decision, which is made again here.

For example, attic lowers a setpoint from 21 to 7 for an open window, and loses power. cellar starts on an older copy,
runs the same rule, and notes 7 as the value to restore. When attic returns, cellar takes over its note of 21.
"""

from __future__ import annotations

from collections.abc import Iterator
from datetime import datetime
from typing import Any, Final

from kvagents.framework.planning.stored_times import FIRST_DATE
from kvagents.framework.toolbox.inbox import entry_of
from kvagents.rules.engine.asking import QUESTION, TWIN
from kvagents.rules.model.footprint import is_level
from kvagents.rules.model.running import Running
from kvagents.rules.model.state import FIELDS, State, Want
from kvagents.rules.model.stored import Merge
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
    has_restored_override = not own.active and other.active and bool(_borrowed_notes(own, other))
    return ran_at < started and has_restored_override


def _has_run_unseen(state: State, other: State) -> bool:
    """Return True if the `other` state lacks the last run of this one."""
    return bool(state.runs) and all(run.time != state.runs[0].time for run in other.runs)


def undelivered(running: Running, other: State) -> Iterator[tuple[Write, Want]]:
    """Yield the fixed levels of a scene that only the other host has run, and that it could not deliver.

    This host has not heard the trigger, so it cannot make that decision again.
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


def take_facts(running: Running, other: State, started: datetime) -> None:
    """Correct a rule's own state by what the other host knows, as each field declares."""
    for field in FIELDS:
        if field.merge is not Merge.OWN:
            setattr(running.state, field.name, _MERGES[field.merge](field.name, running, other, started))
    running.unsure_notes = {}
    question = question_of(other) or _answered_question(running.state, other)
    if question is not None and running.run.given.get(QUESTION) not in (None, question):
        running.run.given = {**running.run.given, TWIN: question}


def has_only_other_run(running: Running, other: State) -> bool:
    """Return True if the other host's last run of a triggered rule is not this one's, and none is in progress here."""
    return other.runs[:1] != running.state.runs[:1] and not running.run.steps and not running.rule.is_state


def _earlier_delay(name: str, running: Running, other: State, started: datetime) -> Any:
    began_there = getattr(other, name)
    has_started_alone = running.unsure_until is not None
    was_waiting_there = began_there is not None and began_there < started
    if has_started_alone and was_waiting_there and other.since == running.state.since:
        return began_there
    return getattr(running.state, name)


def _below_loans(name: str, running: Running, other: State, started: datetime) -> Any:
    notes = getattr(running.state, name) | _borrowed_notes(running.state, other)
    for path, stored in running.unsure_notes.items():
        if other.since == running.state.since and notes.get(path) == stored:
            notes[path] = getattr(other, name).get(path, stored)
    return notes


def _unfinished_run(name: str, running: Running, other: State, started: datetime) -> Any:
    return getattr(other if has_only_other_run(running, other) else running.state, name)


_MERGES: Final = {
    Merge.EARLIER_DELAY: _earlier_delay,
    Merge.BELOW_LOANS: _below_loans,
    Merge.UNFINISHED_RUN: _unfinished_run,
}


def question_of(state: State) -> Path | None:
    """Return the question that a stored run waits for."""
    return None if state.progress is None else state.progress.given.get(QUESTION)


def _answered_question(own: State, other: State) -> Path | None:
    """Return the question of the other host's last run, if it was answered after this host had asked its own."""
    if not own.runs or not other.runs:
        return None
    answer = other.runs[0].inputs.get(ANSWER)
    if answer is None or answer.get("time", FIRST_DATE) < own.runs[0].time:
        return None
    for path, message in other.runs[0].sent.items():
        if isinstance(message, dict) and QUESTION in message:
            return entry_of(path, message[QUESTION])
    return None


def _borrowed_notes(own: State, other: State) -> dict[Path, object]:
    """Return the other host's values for ``restore``, where this one has noted the borrowed value itself."""
    notes = {}
    for path, value in other.restore_values.items():
        override = other.wants.get(path)
        if override is None or override.is_restored:
            continue
        if path in own.restore_values and own.restore_values[path] in (None, override.value):
            notes[path] = value
    return notes
