"""Selects the values to expose, from their sources and users' annotations. Pure."""

from __future__ import annotations

from collections.abc import Callable, Collection, Iterable, Mapping
from dataclasses import dataclass, field, replace
from typing import Final

from kvagents.framework.toolbox.topics import value_topic
from kvnode.core.path import Path, Pattern
from kvnode.model.about import About
from kvnode.model.kinds import Kind, KindError, kind
from kvnode.model.point import Limits, describe
from kvnode.model.points import Point, Points
from kvnode.model.sources import Source
from kvnode.model.with_groups import WithGroups

ANNOUNCED: Final = ("mqtt/", "hass/")
"""Agents whose devices Home Assistant has already: they announce themselves to it, or they come from it."""
_NOTHING: Final = About()
_NOT_SET: Final = frozenset(("sensor", "binary_sensor", "climate"))


@dataclass(frozen=True, slots=True)
class Value:
    """A value to be shown. `command` is its command path. `source` is None if no agent writes it."""

    path: Path
    kind: Kind
    about: About
    source: Source | None
    command: Path | None
    types: tuple[Limits, ...] = ()
    """The limits that ``@.types`` sets."""
    template: str | None = field(default=None, kw_only=True)
    """Converts the numbers in its text to the household's unit."""
    is_whole: bool = False
    """True if it stands for a device that has no value of its own."""
    is_door: bool = False
    """True if its device is a garage door or a gate."""
    computed: Source | None = None
    """The rule that computes it."""
    is_group: bool = False
    """True for a group that no bus has. The brokers read and command its members."""

    @property
    def origin(self) -> Source | None:
        """The declaration that its availability depends on."""
        return self.source or self.computed

    @property
    def point(self) -> Point:
        """Its unit, limits and options."""
        return describe(self.path, self.source, replace(self.about, kind=self.kind.name), self.types)

    @property
    def digits(self) -> int | None:
        """The number of decimal places."""
        return self.point.digits


@dataclass(frozen=True, slots=True)
class Hidden:
    """A selected value that cannot be shown, and the reason."""

    path: Path
    reason: str
    lacks_kind: bool = field(default=False, compare=False)

    def __str__(self) -> str:
        return f"{self.path}: {self.reason}"


Sources = Mapping[Path, Source]
Abouts = Mapping[Path, About]


def read_values(
    sources: Sources,
    abouts: Abouts,
    patterns: Collection[Pattern],
    limits: Callable[[Path], Iterable[Limits]] = lambda path: (),
) -> tuple[dict[Path, Value], list[Hidden]]:
    """Return the values selected by `patterns` or by users, by path, and what the others lack.

    Without a pattern nothing is shown.
    """
    if not patterns:
        return {}, []
    values: dict[Path, Value] = {}
    hidden: list[Hidden] = []
    for path in sorted({*sources, *abouts}, key=lambda path: path.key):
        source, about = sources.get(path), abouts.get(path, _NOTHING)
        if not _is_chosen(path, source, abouts, patterns):
            continue
        name = describe(path, source, about).kind_name
        if name is None:
            hidden.append(Hidden(path, f"its kind is unknown: kv hass expose {path} --kind KIND", lacks_kind=True))
            continue
        try:
            found = kind(name)
        except KindError as error:
            hidden.append(Hidden(path, str(error)))
            continue
        if source is not None:
            source = source.corrected_by(about)
        values[path] = Value(path, found, about, source, _command(path, found, source), tuple(limits(path)))
    return values, hidden


def group_values(points: Points, patterns: Collection[Pattern]) -> dict[Path, Value]:
    """Return the selected groups that no bus has. One with a member that users have hidden needs ``hass: true``."""
    if not patterns:
        return {}
    described = WithGroups(points)
    values: dict[Path, Value] = {}
    for path, group in described.groups().items():
        point = described.point(path)
        is_chosen = point.about.hass
        if is_chosen is None:
            is_selected = any(pattern.matches(path) for pattern in patterns)
            if not point.about.members:
                is_selected = path.parent in values
            is_chosen = is_selected and all(member.about.hass is not False for member in group.points)
        own_kind = points.point(path).kind or point.kind
        if group.kind == "climate" and not point.about.members:  # beside the number for the setpoint
            own_kind = kind("choice")
        if is_chosen and own_kind is not None and value_topic(path) is not None:
            values[path] = Value(path, own_kind, replace(point.about, kind=own_kind.name), None, path, is_group=True)
    return values


def opt_in_values(sources: Sources, abouts: Abouts, patterns: Collection[Pattern]) -> list[Path]:
    """Return the MQTT values of no announced device that `patterns` select, unless users have decided on them."""
    paths = []
    for path, source in sources.items():
        is_loose = source.agent.startswith("mqtt/") and source.device is None and source.relay is None
        is_undecided = abouts.get(path, _NOTHING).hass is None
        if is_loose and is_undecided and any(pattern.matches(path) for pattern in patterns):
            paths.append(path)
    return sorted(paths, key=lambda path: path.key)


def _is_chosen(path: Path, source: Source | None, abouts: Abouts, patterns: Collection[Pattern]) -> bool:
    about = abouts.get(path, _NOTHING)
    if value_topic(path) is None:
        return False
    if about.hass is not None:
        return about.hass
    if source is not None and source.relay is not None:  # Home Assistant may know the relay, but not its door
        shows_relay = abouts.get(source.relay, _NOTHING).hass
        is_wanted = any(pattern.matches(path) for pattern in patterns) if shows_relay is None else shows_relay
        return is_wanted and source.kind == "cover"
    # Rooms also have names and areas, so only a kind marks a value.
    is_one = about.kind is not None if source is None else not source.agent.startswith(ANNOUNCED)
    return is_one and any(pattern.matches(path) for pattern in patterns)


def _command(path: Path, kind: Kind, source: Source | None) -> Path | None:
    """Return the command path. A settable value written by users is set at its own path."""
    if source is not None:
        return source.set
    return path if kind.hass is not None and kind.hass.component not in _NOT_SET else None
