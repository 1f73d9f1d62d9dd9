"""Lets the state of a rule follow ``kv rename``. Pure.

To a rule, a rename looks like an edit that gives it other devices. It would take the 12 °C that it has set itself for
the value to restore. So the command leaves a note for each agent, in the batch that moves the values. The agent
rewrites its states, and then deletes the note.
"""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final, NamedTuple

from kvagents.framework.planning.expression import with_names
from kvagents.rules.model.state import State, state_of
from kvagents.rules.parsing.rule import Aggregate, Rule
from kvnode.core.path import Path

_SETTINGS: Final = ("footprint", "endings", "deferred")
_BY_PATH: Final = ("wants", "finish", "earlier", "heard", "owed", *_SETTINGS, "seen_at", "past")
_BY_CONDITION: Final = ("edges", "undecided", "unseen")
_OF_RUNS: Final = ("wrote", "sent", "held")


def notes_of(agent: Path) -> Path:
    """Return the path below which an agent finds its notes, numbered in the order of the renames."""
    return state_of(agent) / ("kv rename",)


class Renamed(NamedTuple):
    """A note that the values at and below `old` are now at `new`."""

    old: Path
    new: Path

    def is_followed_by(self, rule: Rule) -> bool:
        """Return False for a rule that still sets an old path."""
        return not any(write.path.is_below(self.old) for write in rule.writes)

    def concerns(self, rule: Rule) -> bool:
        """Return True if a rule may read or set anything at, above or below the old or the new path."""
        sources = (*rule.inputs.values(), *rule.when.values())
        paths = [source.pattern.prefix if isinstance(source, Aggregate) else source for source in sources]
        paths += [act.path for step in (*rule.do, *rule.otherwise) for act in step.acts]
        paths += [path for write in rule.writes for path in (write.command, write.device)]
        paths += [found.device for found in rule.found]
        if rule.gesture is not None:
            paths += [*rule.gesture.keys, *rule.gesture.other_keys]
        return any(path.is_below(moved) or moved.is_below(path) for path in paths for moved in self)

    def state(self, entry: Any) -> Any:
        """Return a stored state with the new paths. Values stay as they are, even if they look like a path."""
        if State.from_value(entry) is None:
            return entry
        entry = self._with_keys(entry, _BY_PATH)
        for name in entry.keys() & _BY_CONDITION:
            entry[name] = {self._condition(key): mark for key, mark in entry[name].items()}
        if "shut" in entry:
            entry["shut"] = [self._text(door) for door in entry["shut"]]
        if "runs" in entry:
            entry["runs"] = [self._with_keys(run, _OF_RUNS) for run in entry["runs"]]
        for settings in (entry.get(name, {}) for name in _SETTINGS):
            for output, setting in settings.items():
                settings[output] = setting | {name: self._text(setting[name]) for name in ("command", "device")}
        return entry

    def _with_keys(self, entry: Mapping[str, Any], names: tuple[str, ...]) -> dict[str, Any]:
        renamed = dict(entry)
        for name in entry.keys() & names:
            renamed[name] = {self._text(path): item for path, item in entry[name].items()}
        return renamed

    def _text(self, text: str) -> str:
        old = str(self.old)
        is_moved = text == old or text.startswith((f"{old}.", f"{old} "))
        return f"{self.new}{text.removeprefix(old)}" if is_moved else text

    def _condition(self, key: str) -> str:
        condition, space, seconds = key.rpartition(" ")
        if not space:
            return key
        return with_names(condition, lambda name: self._text(name) if "." in name else name) + space + seconds


def notes_in(agent: Path, entries: Mapping[Path, Any]) -> dict[Path, Renamed]:
    """Pick an agent's notes from entries of the tree, the oldest first."""
    top = notes_of(agent)
    notes = {}
    for path in sorted((path for path in entries if path.is_below(top)), key=str):
        match entries[path]:
            case [Path() as old, Path() as new]:
                notes[path] = Renamed(old, new)
    return notes
