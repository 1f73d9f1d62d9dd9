"""Declares the stored fields of a rule: each field's key, its stored form and its deadlines. Pure.

``state.State`` declares each field once, with :func:`stored`. Saving, loading and the corrections in ``deadlines`` all
go by these declarations.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from dataclasses import fields
from datetime import datetime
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
        """Move the beginning or the end of a delay. The time cannot be more than `longest_s` ahead."""

    def past(self, time: datetime) -> datetime:
        """Move the time of something that has happened."""


Times = Callable[[Any, Rule, Correction], Any]
"""Returns a field's value with all its times corrected."""


class Declaration(NamedTuple):
    """One stored field. `times` is None if no step of the clock concerns the field."""

    name: str
    key: str
    form: Form
    times: Times | None


def stored(key: str, form: Form, times: Times | None) -> dict[str, Any]:
    """Return the metadata that declares a field of a dataclass. An empty value is not stored."""
    return {"stored": (key, form, times)}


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
