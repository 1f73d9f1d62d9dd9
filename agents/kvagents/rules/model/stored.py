"""The means to declare a remembered field of a rule: its key, its stored form, its deadlines and its merge. Pure.

``state.State`` declares each field once, with :func:`stored`. Saving and loading, the corrections in ``deadlines`` and
the merge in ``meetings`` all go by these declarations, and none of their parts can be left out.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import fields
from datetime import datetime
from enum import Enum, auto
from typing import Any, Final, NamedTuple, Protocol

from kvagents.rules.parsing.rule import Rule
from kvnode.core.path import Path


class Form(NamedTuple):
    """Converts a value to its form in the tree, and back. `load` raises TypeError, ValueError or KeyError."""

    save: Callable[[Any], Any]
    load: Callable[[Any], Any]


class Correction(Protocol):
    """Moves times after a restart, or after a step of the clock."""

    def deadline(self, time: datetime, longest_s: float) -> datetime:
        """Move the beginning or the end of a delay. It cannot be more than `longest_s` ahead."""

    def past(self, time: datetime) -> datetime:
        """Move the time of something that has happened."""


Times = Callable[[Any, Rule, Correction], Any]
"""Returns a field's value with all its times corrected."""


class Merge(Enum):
    """The way in which a field is merged with that of a deposed instance."""

    OWN = auto()
    """It is a decision, and this instance's counts."""
    EARLIER_DELAY = auto()
    """If this instance has started alone, the same delay may have begun earlier on the other host."""
    BELOW_LOANS = auto()
    """The other host knows what was below an override, where this one has noted the borrowed value."""
    UNFINISHED_RUN = auto()
    """It undoes a run that only the other host has begun."""


class Declaration(NamedTuple):
    """One remembered field. `times` is None if no step of the clock concerns it."""

    name: str
    key: str
    form: Form
    times: Times | None
    merge: Merge


def stored(key: str, form: Form, times: Times | None, merge: Merge) -> dict[str, Any]:
    """Return the metadata that declares a field of a dataclass. An empty value is not stored."""
    return {"stored": (key, form, times, merge)}


def declarations(state: type) -> tuple[Declaration, ...]:
    """Return the declarations of a dataclass. Raises KeyError if a field has none."""
    return tuple(Declaration(declared.name, *declared.metadata["stored"]) for declared in fields(state))


def as_time(value: Any) -> datetime:
    """Return a stored time. Raises TypeError for anything else."""
    if not isinstance(value, datetime):
        raise TypeError("expected a time")
    return value


def _unchanged(value: Any) -> Any:
    return value


def by_path(form: Form) -> Form:
    """Return the form of a map from paths to such values."""

    def save(values: Mapping[Path, Any]) -> dict[str, Any]:
        return {str(path): form.save(value) for path, value in values.items()}

    def load(entries: Mapping[str, Any]) -> dict[Path, Any]:
        return {Path.parse(path): form.load(entry) for path, entry in entries.items()}

    return Form(save, load)


FLAG: Final = Form(bool, bool)
TIME: Final = Form(_unchanged, as_time)
LIST: Final = Form(list, list)
MAP: Final = Form(dict, dict)
VALUES: Final = by_path(Form(_unchanged, _unchanged))
