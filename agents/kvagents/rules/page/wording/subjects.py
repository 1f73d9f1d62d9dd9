"""Finds out what the names in a rule or in a trace stand for, and names that for people. Pure."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from typing import Final

from kvagents.framework import AttributeProblem
from kvagents.rules.page.wording.phrases import Phrase, joined, plain_words, say
from kvagents.rules.parsing.catalogue import Catalogue, label_of
from kvagents.rules.parsing.names import Names
from kvagents.rules.parsing.rule import AGGREGATES, Aggregate
from kvnode.core.path import Path, PathError
from kvnode.data.subtrees import ABOUT
from kvnode.model.device_model.naming import readable
from kvnode.model.device_model.types import types_called
from kvnode.model.kinds import device_types, kinds
from kvnode.model.points import Point, Points

_WILDCARDS: Final = ("+", "#")
_HOME: Final = "home"


@dataclass(frozen=True, slots=True)
class One:
    """A single value. Without a `point`, only its name is known."""

    name: Phrase
    point: Point | None = None
    senses_motion: bool = False


@dataclass(frozen=True, slots=True)
class Several:
    """The values that one name finds, such as all lamps of a room. `how` is one of the `AGGREGATES`."""

    members: Sequence[One]
    how: str = "any"

    @property
    def name(self) -> Phrase:
        """The names of all members."""
        return joined((member.name for member in self.members), "and")


@dataclass(frozen=True, slots=True)
class Combined:
    """An item of ``use`` such as ``any battery in home where value < 20``. `sample` is like its members."""

    how: str
    selection: str
    where: str
    sample: Point | None


Subject = One | Several | Combined


@dataclass(frozen=True, slots=True)
class Scope:
    """The meanings of the names in an expression. `find` returns None for a name of the language."""

    find: Callable[[str], Subject | None]
    trigger: Point | None = None
    """The point that ``value`` and ``old`` are values of."""
    causes: dict[str, Phrase] = field(default_factory=dict)
    """For each text that ``cause`` can be, the condition that it is."""
    titles: dict[str, str] = field(default_factory=dict)
    """The titles of the buttons, by the ``answer`` that each gives."""


def one_at(catalogue: Catalogue, path: Path, word: str = "") -> One:
    """Return the value at a path. A page that does not know it calls it by the rule's `word`, or after its path."""
    point = catalogue.point(path)
    if point.kind is None and (group := catalogue.group(path)):
        point = replace(group.points[0], path=path)
    is_short = str(path).endswith(f".{word}") and path not in catalogue
    called = point.about.name or plain_words(word if is_short else label_of(path))
    senses_motion = point.kind_name == "motion" or (point.kind_name == "presence" and catalogue.is_sensor(path))
    return One({"name": str(path), "called": called}, point, senses_motion)


def at_paths(catalogue: Catalogue, paths: Sequence[Path], word: str) -> One | Several:
    """Return the value or the values that a word has found."""
    if len(paths) == 1:
        return one_at(catalogue, paths[0], word)
    return Several([one_at(catalogue, path) for path in paths])


def in_rule(names: Names, word: str) -> Subject:
    """Return what a name that a rule reads stands for."""
    if isinstance(used := names.use.get(word), Aggregate):
        return from_text(names.catalogue, str(used))
    try:
        return at_paths(names.catalogue, names.meanings(word), word)
    except AttributeProblem:  # the rule's own error says why
        return One(plain_words(word))


def from_text(catalogue: Catalogue, text: str, word: str = "") -> Subject:
    """Return what a path or an aggregate stands for, in the form that traces store."""
    how, _, rest = text.partition(" ")
    with suppress(PathError):
        if how not in AGGREGATES or not rest:
            return one_at(catalogue, Path.parse(text), word)
        if rest.startswith("of "):
            return Several([one_at(catalogue, Path.parse(path)) for path in rest[3:].split(", ")], how)
        selection, _, where = rest.partition(" where ")
        return Combined(how, selection.strip(), where, sample_of(catalogue, selection.strip()))
    return One(plain_words(word or text))


def sample_of(catalogue: Catalogue, selection: str) -> Point | None:
    """Return a member of a selection, if all are of one kind and unit."""
    points: Sequence[Point] = ()
    with suppress(ValueError):
        points = catalogue.select(selection).points
    if len({(point.kind_name, point.unit) for point in points}) == 1:
        return points[0]
    word, is_by_kind, _ = selection.partition(" in ")
    if points or not is_by_kind or word not in kinds():
        return None
    points_of_kind = Points()
    points_of_kind.take(ABOUT / (word,), {"kind": word})
    return points_of_kind.point(Path((word,)))


def name_of_rule(name: object) -> str:
    """Name a rule, given its name within its agent."""
    return readable([str(name).rpartition(".")[2]])


def things(selection: str) -> Phrase:
    """Name a member of a selection, as in "light in Den"."""
    word, is_by_kind, place = selection.partition(" in ")
    if is_by_kind:
        titles = [device_types()[name].title for name in sorted(types_called(word))]
        if word in kinds():
            titles = [kinds()[word].title]
        return _in_place({"title": titles[0]} if titles else plain_words(word), place)
    elements = selection.split(".")
    if elements[-1] in _WILDCARDS:
        return say("member of {place}", place=place_name(selection) or say("the house"))
    return _in_place(plain_words(elements[-1]), ".".join(elements[:-1]))


def every_one(selection: str) -> Phrase:
    """Name all members of a selection."""
    word, _, place = selection.partition(" in ")
    name = place_name(place)
    if word in ("light", "lamp"):
        return say("all lights in {place}", place=name) if name else say("all lights")
    if word == "blind":
        return say("all blinds in {place}", place=name) if name else say("all blinds")
    return say("each {things}", things=things(selection))


def place_name(place: str) -> str:
    """Name a room, a path or a pattern. The whole house has no name."""
    elements = [element for element in place.split(".") if element not in _WILDCARDS]
    if elements[:1] == [_HOME]:
        del elements[0]
    return readable(elements) if any(elements) else ""


def _in_place(sort: Phrase, place: str) -> Phrase:
    name = place_name(place)
    return say("{things} in {place}", things=sort, place=name) if name else sort
