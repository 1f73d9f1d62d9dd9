"""Finds the paths that a configuration reads and writes, across all agents and without a node.

Points come from :meth:`~kvagents.framework.kind.AgentKind.flows`. Every other path or pattern in a binding's
specification is a use too, and the name of its field says of which sort (:data:`_OWNED`, :data:`_WRITTEN`).
"""

from __future__ import annotations

import dataclasses
from collections.abc import Collection, Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from functools import cache
from typing import Any, Final, NamedTuple

from kvagents.framework.planning.attributes import Input, Output
from kvagents.framework.planning.config import Config, Problem
from kvagents.framework.running import registry
from kvagents.framework.running.bindings import Planned, planned
from kvnode.core.path import Path, PathError, Pattern
from kvnode.data.sources import SOURCES, Source
from kvnode.data.spelling import did_you_mean

READS: Final = "reads"
WRITES: Final = "writes"
BOARDS: Final = Path(("web", "board"))
MOST_HINTS: Final = 20
"""Only this many unknown paths get a suggestion, because each is compared with all known ones."""

_OWNED: Final = frozenset({"dest", "at", "base", "result", "current"})
"""Fields with a path at and below which the binding writes values of its own."""
_WRITTEN: Final = frozenset(
    {"writes", "output", "command", "turn", "set", "send", "Send.path", "Write.path", "Command.path"}
)
"""Fields, and keys of maps, with a path that the binding commands."""
_NEEDED: Final = frozenset({"inputs", "when", "output", "Write.path"})
"""Fields with a path without which the binding does nothing."""
_KEPT: Final = frozenset({"manual", "saved"})
"""Inputs of a control loop that lie among its own values."""
_ON_OTHERS: Final = ("ems", "heat", "pid", "battery", "schedule", "rules")
"""Kinds that are planned last, because they look at the points of the others."""


class Use(NamedTuple):
    """An entry reads or writes a path, or with `below` that subtree, or the matches of a pattern.

    `name` is the field or key that names it. `is_needed` means that something else must provide the path.
    """

    entry: Path
    mode: str
    target: Path | Pattern
    below: bool = False
    is_needed: bool = False
    name: str = ""

    @property
    def pattern(self) -> Pattern:
        """The paths that it covers."""
        if isinstance(self.target, Pattern):
            return self.target
        return Pattern.below(self.target) if self.below else Pattern.exact(self.target)

    def names(self, path: Path) -> bool:
        """Return True if it names `path` or something below it, rather than matching it by a wildcard."""
        return (self.target.prefix if isinstance(self.target, Pattern) else self.target).is_below(path)


@dataclass
class Survey:
    """The plans of all agents by root, with their problems, points and uses."""

    plans: dict[Path, Planned[Any]] = field(default_factory=dict)
    problems: list[Problem] = field(default_factory=list)
    points: dict[Path, Source] = field(default_factory=dict)
    uses: list[Use] = field(default_factory=list)

    def touching(self, path: Path, existing: Collection[Path] = ()) -> list[Use]:
        """Return the uses of `path` or anything below it. Wildcards count for points, and for `existing` paths."""
        known = [one for one in (*self.points, *existing) if one.is_below(path)]
        return [
            use
            for use in self.uses
            if use.names(path)
            or ((use.below or isinstance(use.target, Pattern)) and any(map(use.pattern.matches, known)))
        ]

    def unprovided(self, plain: Iterable[Path]) -> Iterator[tuple[Use, str]]:
        """Yield each use of a path that no agent provides or uses and that is not in `plain`, with a suggestion."""
        needed = [use for use in self.uses if use.is_needed and isinstance(use.target, Path)]
        if not needed:
            return
        others = [use for use in self.uses if not use.is_needed and not use.entry.is_below(BOARDS)]
        known = {*plain, *self.points, *(use.target for use in others if isinstance(use.target, Path))}
        owned = {("@",), ("mqtt",), ("inv",), *(use.target for use in others if use.below)}
        reported: set[tuple[Path, Path]] = set()
        for use in needed:
            path = use.target
            assert isinstance(path, Path)
            is_owned = any(path[:size] in owned for size in range(1, len(path) + 1))
            if path not in known and not is_owned and (use.entry, path) not in reported:
                reported.add((use.entry, path))
                yield use, _hint(path, known) if len(reported) <= MOST_HINTS else ""


def _hint(path: Path, known: Collection[Path]) -> str:
    """Compare one element at a time: whole paths with a long common prefix always look alike."""
    if len(path) > 1 and (longer := [str(one) for one in known if one[-len(path) :] == path]):
        return f"; paths with dots are written in full, such as {min(longer)}"
    near = [one for one in known if len(one) == len(path) and sum(map(_differ, one, path)) == 1]
    for at in reversed(range(len(path))):
        by_element = {str(one[at]): one for one in near if one[at] != path[at]}
        if hint := did_you_mean(str(path[at]), by_element):
            return f"; did you mean {by_element[hint.removeprefix('; did you mean ')[:-1]]}?"
    return ""


def _differ(one: object, other: object) -> bool:
    return one != other


def by_agent(entries: Mapping[Path, Any]) -> dict[Path, dict[Path, Any]]:
    """Group the entries that configure agents by the root of their agent."""
    groups: dict[tuple[Any, ...], dict[Path, Any]] = {}
    for path, value in entries.items():
        if len(path) > 2 and path[0] == "agent":
            groups.setdefault(path[:3], {})[path] = value
    return {Path(root): own for root, own in groups.items()}


def survey(entries: Mapping[Path, Any], more: Iterable[Path] = ()) -> Survey:
    """Plan every agent that has entries, and those at the roots in `more`. Boards count as readers."""
    found = Survey()
    agents = {root: dict[Path, Any]() for root in more} | by_agent(entries)
    for root in sorted(agents, key=lambda root: (_rank(root), root.key)):
        try:
            kind = registry.load(str(root[1]))
        except registry.RegistryError as error:
            found.problems.append(Problem(root, str(error)))
            continue
        result = found.plans[root] = planned(kind, Config(root, agents[root], _others(kind.reads, entries, found)))
        found.problems += result.plan.problems
        for points in result.points.values():
            for path, source in points.items():
                first = found.points.setdefault(path, source)
                if first.config != source.config:
                    found.problems.append(Problem(source.config, f"{first.config} writes {path} too", code="writers"))
        for entry, spec in result.plan.bindings.items():
            for flow in kind.flows(spec):
                _add_flow(found.uses, flow)
            _walk(found.uses, entry, spec, "", "")
        found.uses += _beyond_specs(root, agents[root], found.points)
    for path, value in entries.items():
        if path[:2] == BOARDS:
            found.uses += [Use(path, READS, tile) for tile in _tiles(value)]
    found.uses = list(dict.fromkeys(found.uses))
    return found


def _rank(root: Path) -> int:
    return _ON_OTHERS.index(root[1]) if root[1] in _ON_OTHERS else -1


def _others(reads: Iterable[str], entries: Mapping[Path, Any], found: Survey) -> dict[Path, Any]:
    """Return the entries that a plan looks at, with the declarations that the other agents would write."""
    others: dict[Path, Any] = {}
    for pattern in map(Pattern, reads):
        if pattern.prefix == SOURCES:
            others |= {Path(SOURCES + path): source.value() for path, source in found.points.items()}
        else:
            others |= {path: value for path, value in entries.items() if pattern.matches(path)}
    return others


def _add_flow(uses: list[Use], flow: Input | Output | None) -> None:
    if isinstance(flow, Input):
        uses.append(Use(flow.path, WRITES, flow.dest))
    elif flow is not None:
        uses.append(Use(flow.path, READS, flow.src, name="src"))
        uses += [Use(flow.path, WRITES, path) for path in (flow.state, flow.turn) if path is not None]


@cache
def _fields(type_: type) -> tuple[tuple[str, str], ...]:
    """Return the fields of a dataclass, each with the name that classifies it."""
    found = []
    for one in dataclasses.fields(type_) if dataclasses.is_dataclass(type_) else ():
        qualified = f"{type_.__name__}.{one.name}"
        found.append((one.name, qualified if qualified in _WRITTEN else one.name))
    return tuple(found)


_PLAIN: Final = frozenset({str, int, float, bool, bytes, type(None)})


def _walk(uses: list[Use], entry: Path, thing: Any, name: str, key: str) -> None:
    """Add the uses in a part of a specification, which is in the field `name`, under `key` if that is a map."""
    if isinstance(thing, Path):
        if thing and thing[0] != "agent":
            uses.append(_use(entry, thing, name, key))
    elif isinstance(thing, (Input, Output)):  # also those that declare no point, such as a served register
        _add_flow(uses, thing)
    elif isinstance(thing, Pattern):
        uses.append(Use(entry, READS, thing))
    elif isinstance(thing, dict):
        for own, item in thing.items():
            _walk(uses, entry, item, name, own if isinstance(own, str) else "")
    elif isinstance(thing, (tuple, list)):
        for item in thing:
            _walk(uses, entry, item, name, key)
    elif name == "events" and isinstance(thing, str):
        uses.append(Use(entry, READS, Pattern(thing), name=name))
    else:
        type_: type = type(thing)
        for attribute, inner in _fields(type_):
            if type(item := getattr(thing, attribute)) not in _PLAIN:
                _walk(uses, entry, item, inner, "")


def _use(entry: Path, path: Path, name: str, key: str) -> Use:
    is_named_by_user = entry[1] == "rules"
    if name in _OWNED:
        return Use(entry, WRITES, path, below=True)
    if key in _KEPT and not is_named_by_user:
        return Use(entry, WRITES, path.parent, below=True)
    is_written = name in _WRITTEN or (not is_named_by_user and key.partition(".")[0] in _WRITTEN)
    is_needed = name in _NEEDED or (name == "command" and is_named_by_user)
    return Use(entry, WRITES if is_written else READS, path, is_needed=is_needed, name=key or name)


def _beyond_specs(root: Path, entries: Mapping[Path, Any], points: Mapping[Path, Source]) -> Iterator[Use]:
    """Yield the uses that are decided at run time: devices that are discovered, bridged topics, and recording."""
    for entry, value in entries.items():
        if not isinstance(value, dict):
            continue
        if isinstance(dest := value.get("dest"), (str, Path)):
            with suppress(PathError):  # the plan reports it
                path = dest if isinstance(dest, Path) else Path.parse(dest)
                if path and path not in points:
                    yield Use(entry, WRITES, path, below=True)
                    if isinstance(src := value.get("src"), str):
                        yield Use(entry, READS, Path.parse(src), below=True, name="src")
        if root[1] == "mqtt" and value.keys() & {"bridge", "adopt_device"}:
            yield Use(entry, WRITES, Path(("mqtt",)), below=True)
    if root[1] in ("series", "akumuli"):
        yield Use(root, READS, Pattern("#"))


def _tiles(board: Any) -> Iterator[Path]:
    """Yield each path that a board shows, however deeply its tiles are nested."""
    if isinstance(board, dict):
        if isinstance(path := board.get("path"), (str, Path)):
            with suppress(PathError):
                yield path if isinstance(path, Path) else Path.parse(path)
        board = list(board.values())
    for inner in board if isinstance(board, list) else ():
        yield from _tiles(inner)
