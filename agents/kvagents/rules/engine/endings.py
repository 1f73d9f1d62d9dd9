"""Works out which rules go on under a new configuration, and how the others end. Pure.

The running agent and all that warn of an edit beforehand ask here, so they agree.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import replace
from functools import partial
from typing import Any

from kvagents.framework import Config
from kvagents.rules.model.fingerprint import Fingerprint, successors
from kvagents.rules.model.footprint import Setting
from kvagents.rules.model.state import State, state_of
from kvagents.rules.parsing.language import is_rule
from kvagents.rules.parsing.rule import Rule
from kvnode.core.path import Path
from kvnode.model.trial import TRIED

StoredStates = Mapping[Path, Mapping[str, Any]]
"""Entries below ``@.rules``, by the paths of their rules."""


def by_rule(root: Path, entries: Mapping[Path, Any]) -> StoredStates:
    """Pick the states of one agent's rules from entries of the tree."""
    top = state_of(root)
    own = {path: entry for path, entry in entries.items() if path.is_below(top) and isinstance(entry, dict)}
    return {root / path[len(top) :]: entry for path, entry in own.items()}


def next_paths(stored: StoredStates, config: Config, rules: Mapping[Path, Rule]) -> dict[Path, Path]:
    """Return the entry that takes over each state. It may be one that is disabled or broken."""
    new = {}
    for path in config:
        if path in rules:
            rule = rules[path]
            new[path] = config.memo.get((Fingerprint, path), {id(rule): rule}, partial(Fingerprint.of, rule))
        elif is_rule(config.own(path)) or (path in stored and not config.has_below(path)):
            new[path] = Fingerprint.of_entry(config.own(path))
    return successors({path: _fingerprint_in(entry) for path, entry in stored.items()}, new)


def _fingerprint_in(entry: Mapping[str, Any]) -> Fingerprint:
    if isinstance(entry.get("fingerprint"), dict):
        return Fingerprint.from_entry(entry["fingerprint"])
    return Fingerprint.of_commands(entry.get("sets", ()))


def ends_of(state: State) -> dict[Path, Setting]:
    """Return the outputs that a rule must still set if it is deleted, disabled or broken, each with its `end`."""
    ends = {}
    for path, setting in (state.footprint | state.endings).items():
        if setting.end is None or setting.protects or setting.command.is_below(TRIED):
            continue
        end = state.restore_values.get(path) if setting.is_borrowed else setting.end
        if end is not None and end != setting.value:
            ends[path] = replace(setting, end=end)
    return ends


def left_on(
    stored: StoredStates, paths: Mapping[Path, Path], rules: Mapping[Path, Rule]
) -> dict[Path, dict[Path, Any]]:
    """Return the outputs that nothing will set back, with their values, by the former paths of their rules.

    `paths` is the result of :func:`next_paths`, and `rules` are those that will run.
    """
    states = {path: state for path, entry in stored.items() if (state := State.from_value(entry)) is not None}
    heirs = {old: rules[new] for old, new in paths.items() if new in rules and not rules[new].is_on_trial}
    owned: set[Path] = set()
    for path, state in states.items():
        if path in heirs:
            owned |= _still_owned(state, heirs[path])
    result = {}
    for path, state in states.items():
        values = _unfinished(state, goes_on=path in heirs, is_on_trial=paths.get(path) in rules and path not in heirs)
        if unowned := {output: value for output, value in values if output not in owned}:
            result[path] = unowned
    return result


def _still_owned(state: State, rule: Rule) -> set[Path]:
    return state.footprint.keys() & {write.path for write in rule.writes}


def _unfinished(state: State, *, goes_on: bool, is_on_trial: bool) -> Iterable[tuple[Path, Any]]:
    """Yield what no end sets back: a door, a protected device, and what the rule would never have switched off.

    A trial only undoes a run, and leaves the rest to the old controller.
    """
    if state.fingerprint is None and state.active and not goes_on:  # of release 0.7
        yield from ((path, want.value) for path, want in state.wants.items() if want.value)
    for path in state.footprint:
        setting = state.endings.get(path) or state.footprint[path]
        if setting.needs_owner or setting.command.is_below(TRIED) or state.has_withheld(path):
            continue
        is_undone = setting.command in state.undo_values or setting.value == setting.end
        is_ended = setting.end is not None and (is_undone or not is_on_trial)
        is_running = setting.is_temporary or setting.value is True
        is_protected = setting.protects and state.active
        if is_protected or (is_running and not is_ended):
            yield path, setting.value
