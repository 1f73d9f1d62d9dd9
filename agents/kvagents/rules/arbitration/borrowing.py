"""Keeps the base values that ``restore`` gives back after a rule has borrowed an output; see ``arbiter``. Pure."""

from __future__ import annotations

from collections.abc import Callable, Container
from typing import Any

from kvagents.rules.model.running import Running
from kvagents.rules.model.state import State
from kvagents.rules.parsing.rule import Earlier, Write, restored_by
from kvnode.core.path import Path

BaseValue = Callable[[Write], Any]
"""Returns the value that an output would have without borrowed values, holds and safety rules."""


def before_do(running: Running, base_value: BaseValue, enforced: Container[Path]) -> None:
    """Note the base values. A safety rule needs base values too, unless the command path is `enforced` by an agent.

    An output that a run in progress has yet to restore keeps its note.
    """
    rule = running.rule
    unrestored = restored_by(running.run.steps).union(running.state.deferred)
    if rule.is_state and rule.moves_doors:  # a lost sensor ends the rule, but restores no door
        unrestored |= {path for path, want in running.state.wants.items() if not want.is_restored}
    values = {path: value for path, value in running.state.restore_values.items() if path in unrestored}
    for write in rule.writes:
        is_unenforced = rule.is_safety and write.command not in enforced
        if (isinstance(write.value, Earlier) or is_unenforced) and write.path not in values:
            values[write.path] = base_value(write)
    running.state.restore_values = values


def rebase(running: Running, path: Path, value: Any) -> None:
    """Take a new base value, if the rule covers that output."""
    if value is not None and running.knows_base_value(path):
        running.state.restore_values[path] = value


def on_edit(running: Running, kept: Container[Path]) -> None:
    """If an edit has added ``restore`` for one of the `kept` outputs, give back the end of the former text."""
    for path, setting in running.state.footprint.items():
        is_newly_borrowed = path in running.rule.restored_outputs and not setting.is_borrowed
        if path in kept and is_newly_borrowed and setting.end is not None:
            running.state.restore_values[path] = setting.end


def before_catching_up(running: Running, base_value: BaseValue) -> None:
    """Note the base values of the outputs that an edit has added to a rule in force."""
    state = running.state
    for write in running.rule.writes:
        if write.path in running.rule.restored_outputs and write.path not in state.footprint:
            state.restore_values[write.path] = base_value(write)


def merge(running: Running, other: State) -> None:
    """Take the base values that the `other` host knows better."""
    state = running.state
    state.restore_values |= hidden_values(state, other)
    for path, stored in running.unsure_values.items():
        if other.since == state.since and state.restore_values.get(path) == stored:
            state.restore_values[path] = other.restore_values.get(path, stored)


def hidden_values(own: State, other: State) -> dict[Path, Any]:
    """Return the `other` host's base values, where this host has mistaken the borrower's value for the base value."""
    values = {}
    for path, value in other.restore_values.items():
        want = other.wants.get(path)
        if want is None or want.is_restored:
            continue
        if path in own.restore_values and own.restore_values[path] in (None, want.value):
            values[path] = value
    return values
