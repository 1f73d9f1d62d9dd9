"""Works out what becomes of the rules' states under a new configuration, and what that leaves without an owner. Pure.

The running agent and all that warn of an edit beforehand ask here, so they agree.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Any

from kvagents.framework import Config
from kvagents.rules.model.fingerprint import Fingerprint, successors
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
            new[path] = Fingerprint.of(rules[path])
        elif is_rule(config.own(path)) or (path in stored and not config.has_below(path)):
            new[path] = Fingerprint.of_entry(config.own(path))
    return successors({path: _fingerprint_in(entry) for path, entry in stored.items()}, new)


def _fingerprint_in(entry: Mapping[str, Any]) -> Fingerprint:
    if isinstance(entry.get("fingerprint"), dict):
        return Fingerprint.from_entry(entry["fingerprint"])
    return Fingerprint.of_commands(entry.get("sets", ()))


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
        values = _unfinished(state, goes_on=path in heirs, is_deleted=path not in paths)
        if unowned := {output: value for output, value in values if output not in owned}:
            result[path] = unowned
    return result


def _still_owned(state: State, rule: Rule) -> set[Path]:
    return state.footprint.keys() & {write.path for write in rule.writes}


def _unfinished(state: State, *, goes_on: bool, is_deleted: bool) -> Iterable[tuple[Path, Any]]:
    """Yield what a rule has switched on or would have set back, unless its end takes care of that."""
    if state.fingerprint is None and state.active and not goes_on:  # of release 0.7
        yield from ((path, want.value) for path, want in state.wants.items() if want.value)
    for path, setting in state.footprint.items():
        want = state.wants.get(path)
        is_held = want is not None and want.is_hold and setting.command != path
        is_on_trial = setting.command.is_below(TRIED)
        ends_with_hold = is_held and (is_deleted or goes_on)
        if is_on_trial or ends_with_hold or state.has_withheld(path):
            continue
        gets_its_end = goes_on or setting.command in state.undo_values or setting.value == setting.end
        if setting.end is not None and gets_its_end:
            continue
        if setting.is_temporary or setting.value is True or is_held:
            yield path, setting.value
