"""The meaning of a single value, from its source and its annotations. Pure. Its public names are in ``points``."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any, Final, Protocol

from kvnode.core.path import Path

from .about import About
from .kinds import Kind, kinds
from .outcomes import unmarked
from .sources import Source
from .units import conversion, is_known_unit, unit_in_force

Limits = tuple[float | None, float | None]
_NO_ABOUT: Final = About()
_ROUNDS_TO_PERCENT: Final = (-0.5, 100.5)
_PERCENT: Final[Limits] = (0, 100)


@dataclass(frozen=True, slots=True)
class Point:
    """A value's meaning. `source` is None if no agent provides it. `min` and `max` limit its commands."""

    path: Path
    source: Source | None = None
    about: About = _NO_ABOUT
    kind: Kind | None = None
    unit: str | None = None
    min: float | None = None
    max: float | None = None
    is_group: bool = False
    """True for a group that no bus has. Its value and its commands are those of its members."""
    plain_limits: Limits = (None, None)
    """Like `min` and `max`, for a value without a device. A script's measurement may overshoot 0 to 100 percent."""

    @property
    def kind_name(self) -> str | None:
        """The name of its kind, even one that this version does not know."""
        return self.about.kind or (self.source.kind if self.source else None)

    @property
    def shown_unit(self) -> str | None:
        """The unit that its owner has chosen for it, if it is that of the stored value or can be converted to it."""
        is_fit = self.about.unit == self.unit or conversion(self.unit, self.about.unit) is not None
        return self.about.unit if is_fit else None

    @property
    def command(self) -> Path | None:
        """The path to write in order to set the value: its own if no agent provides it, None if it is read-only."""
        return self.path if self.source is None else self.source.set

    @property
    def digits(self) -> int | None:
        """The number of decimal places to show."""
        return self.kind.digits if self.about.digits is None and self.kind else self.about.digits

    @property
    def step(self) -> float | None:
        """The distance between the numbers that it takes, counted from `min`. A relay moves its door all the way."""
        if self.source is not None and self.source.relay is not None and self.source.set is not None:
            return 100
        return self.about.step

    @property
    def options(self) -> tuple[str, ...]:
        """The allowed texts, if the value is a choice."""
        return self.about.options or (self.source.options if self.source else ())

    @property
    def is_event(self) -> bool:
        """True if each write is an occurrence, even if the value is unchanged; but see :meth:`is_release`."""
        return bool(self.source and self.source.event) or bool(self.kind and self.kind.type == "event")

    def is_release(self, value: Any) -> bool:
        """Return True if `value` only says that a button is no longer pressed."""
        return value is False and self.kind is not None and self.kind.type == "event"

    def repeats_a_write(self, author: str) -> bool:
        """Return True if an event by `author` duplicates a write. Some agents send both for each press."""
        return self.is_event and self.source is not None and unmarked(author) == self.source.agent


def describe(path: Path, source: Source | None, about: About = _NO_ABOUT, types: Iterable[Limits] = ()) -> Point:
    """Join a source with a user's annotations, which take precedence, and with the limits of matching types.

    Only its agent can say in which unit a value is stored. Another unit in an annotation is the one to show it in.
    """
    kind = kinds().get(about.kind or (source.kind if source else None) or "")
    unit = _unit_of(kind, source, about)
    if to_stored := conversion(about.unit, unit):
        about = replace(about, min=to_stored(about.min), max=to_stored(about.max), step=None)
    limits = [*types, (about.min, about.max)]
    if source is not None:
        limits.append((source.min, source.max))
    stated = _narrowest(limits)
    if kind is None or (kind.min, kind.max) != _PERCENT or unit != "%":
        return Point(path, source, about, kind, unit, *stated, plain_limits=stated)
    plain = stated if kind.is_only_measured else _narrowest([stated, _ROUNDS_TO_PERCENT])
    return Point(path, source, about, kind, unit, *_narrowest([stated, _PERCENT]), plain_limits=plain)


def _narrowest(limits: Sequence[Limits]) -> Limits:
    low = max((low for low, _ in limits if low is not None), default=None)
    high = min((high for _, high in limits if high is not None), default=None)
    return low, high


def _unit_of(kind: Kind | None, source: Source | None, about: About) -> str | None:
    """Return the unit in which a value is stored. An annotation may correct a spelling such as ``degC``."""
    stored = source.unit if source else None
    if about.kind and stored is not None and is_known_unit(stored):
        return stored
    usual = kind.unit if kind else None
    if stored is None or (not is_known_unit(stored) and usual is not None):
        return unit_in_force(usual, about.unit)
    return unit_in_force(usual, stored)


class Descriptions(Protocol):
    """The descriptions of a house's points."""

    @property
    def sources(self) -> Mapping[Path, Source]:
        """The declarations of agents."""

    @property
    def abouts(self) -> Mapping[Path, About]:
        """The annotations of people."""

    def point(self, path: Path) -> Point:
        """Describe the value at `path`."""

    def is_point(self, path: Path) -> bool:
        """Return True if an agent provides the value at `path`, or an annotation describes it."""
