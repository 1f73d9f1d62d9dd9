"""Finds the paths that a configuration reads and writes, across all agents and without a node.

Each kind declares them, by :meth:`~kvagents.framework.kind.AgentKind.flows` and ``uses``.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from functools import cached_property
from typing import Any, Final

from kvagents.framework.kind import AgentKind
from kvagents.framework.planning.attributes import Input, as_path
from kvagents.framework.planning.config import Config, Problem
from kvagents.framework.planning.disabled import disabled_points
from kvagents.framework.planning.hints import MOST_HINTS, path_hint
from kvagents.framework.planning.memo import Memo, is_same
from kvagents.framework.planning.presses import SET
from kvagents.framework.planning.use import ADOPTS, READS, WRITES, Tie, Use, uses_of
from kvagents.framework.running import registry
from kvagents.framework.running.planned import Planned
from kvagents.framework.running.planned import planned as planned
from kvagents.framework.running.survey_devices import AnnotatedDevices
from kvagents.framework.toolbox.adoption import USUAL_DEST, element_of, requested_places
from kvagents.framework.toolbox.moved_in import device_names, namesakes
from kvnode.core.path import Path, PathError, Pattern
from kvnode.data.subtrees import ABOUT, SOURCES
from kvnode.model.about import About
from kvnode.model.roles import Role
from kvnode.model.sources import Source

BOARDS: Final = Path(("web", "board"))
SHARED_DEST: Final = "writers"
"""The code of a problem with two entries that write one value."""


@dataclass
class Survey:
    """The plans of all agents by root, with their problems, points and uses."""

    kinds: dict[Path, AgentKind[Any]] = field(default_factory=dict)
    configs: dict[Path, Mapping[Path, Any]] = field(default_factory=dict)
    """The entries from which each agent was planned."""
    plans: dict[Path, Planned[Any]] = field(default_factory=dict)
    problems: list[Problem] = field(default_factory=list)
    points: dict[Path, Source] = field(default_factory=dict)
    uses: list[Use] = field(default_factory=list)
    awaiting: set[Path] = field(default_factory=set)
    """The paths of the rooms that have a device whose points are not known yet, such as ``home.hall``."""
    memos: dict[Path, Memo] = field(default_factory=dict, compare=False, repr=False)
    """The parsed entries of each agent, for a later survey."""

    @cached_property
    def disabled(self) -> dict[Path, Source]:
        """The points that their agents keep declared, although their entries are disabled."""
        disabled: dict[Path, Source] = {}
        for root, entries in self.configs.items():
            config = Config(root, entries)
            off = [path for path in config if config.own(path).get("enabled") is False]
            if off and not self.kinds[root].reads:
                enabled = config.with_entries({path: {**config.own(path), "enabled": True} for path in off})
                bindings = planned(self.kinds[root], enabled).points.values()
                sources = {path: source for points in bindings for path, source in points.items()}
                unplanned = {path: source for path, source in sources.items() if path not in self.points}
                disabled |= {path: unplanned[path] for path in disabled_points(config, unplanned, self.points.values())}
        return disabled

    def ties(self, root: Path) -> set[Tie]:
        """Return the ties of an agent's kind and of its bindings."""
        kind = self.kinds[root]
        return {kind.tie, *map(kind.tie_of, self.plans[root].plan.bindings.values())}

    def is_tied(self, root: Path) -> bool:
        """Return True if an agent opens a host's devices or runs programs. Only that host's files can allow this."""
        return self.kinds[root].tie is Tie.HOST or any(bus[0] == "device" for bus in self.plans[root].buses)

    def role_of(self, entry: Path) -> Role | None:
        """Return the role of the agent that an entry belongs to."""
        kind = self.kinds.get(Path(entry[:3]))
        return None if kind is None else kind.role

    def touching(self, path: Path, existing: Collection[Path] = ()) -> list[Use]:
        """Return the uses of `path` or anything below it. Wildcards count for points, and for `existing` paths."""
        known = [one for one in (*self.points, *existing) if one.is_below(path)]
        return [
            use
            for use in self.uses
            if use.names(path) or ((use.below or isinstance(use.target, Pattern)) and any(map(use.covers, known)))
        ]

    def unprovided(self, plain: Iterable[Path]) -> Iterator[tuple[Use, str]]:
        """Yield each use of a path that no agent provides or uses and that is not in `plain`, with a suggestion."""
        return self._unknown(plain, is_awaited=False)

    def awaited(self, plain: Iterable[Path]) -> Iterator[tuple[Use, str]]:
        """Like :meth:`unprovided`, for the paths below which a driver may yet find a device."""
        return self._unknown(plain, is_awaited=True)

    def provided(self, plain: Iterable[Path]) -> tuple[set[Path], set[Path]]:
        """Return the paths that are in `plain` or that agents provide or use, and the subtrees that agents own."""
        others = [use for use in self.uses if not use.is_needed and not use.entry.is_below(BOARDS)]
        known = {*plain, *self.points, *(use.target for use in others if isinstance(use.target, Path))}
        known |= {source.set for source in self.points.values() if source.set is not None}
        owned = {use.target for use in others if use.below and use.name != ADOPTS and isinstance(use.target, Path)}
        return known, owned | {Path((top,)) for top in ("mqtt", "inv", "@")}

    def _unknown(self, plain: Iterable[Path], *, is_awaited: bool) -> Iterator[tuple[Use, str]]:
        needed = [use for use in self.uses if use.is_needed and isinstance(use.target, Path)]
        if not needed:
            return
        known, owned = self.provided(plain)
        adopting = {use.target for use in self.uses if use.name == ADOPTS} | self.awaiting
        reported: set[tuple[Path, Path]] = set()
        for use in needed:
            path = use.target
            assert isinstance(path, Path)
            above = {path[:size] for size in range(1, len(path) + 1)}
            if path in known or above & owned or bool(above & adopting) != is_awaited or (use.entry, path) in reported:
                continue
            reported.add((use.entry, path))
            yield use, path_hint(path, known) if len(reported) <= MOST_HINTS else ""


def by_agent(entries: Mapping[Path, Any]) -> dict[Path, dict[Path, Any]]:
    """Group the entries that configure agents by the root of their agent."""
    groups: dict[tuple[Any, ...], dict[Path, Any]] = {}
    for path, value in entries.items():
        if len(path) > 2 and path[0] == "agent":
            groups.setdefault(path[:3], {})[path] = value
    return {Path(root): own for root, own in groups.items()}


def without_rules(entries: Mapping[Path, Any]) -> dict[Path, Any]:
    """Return the entries for a survey that is only to find points. Rules have none, and take longest to plan."""
    return {path: value for path, value in entries.items() if path[:2] != ("agent", "rules")}


def survey(entries: Mapping[Path, Any], more: Iterable[Path] = (), *, earlier: Survey | None = None) -> Survey:
    """Plan every agent that has entries, and those at the roots in `more`. Boards count as readers.

    An `earlier` survey of any entries saves work, and does not change the result.
    """
    found = Survey()
    earlier = earlier or Survey()
    agents = {root: dict[Path, Any]() for root in more} | by_agent(entries)
    for root in sorted(agents, key=lambda root: root.key):
        try:
            found.kinds[root] = registry.load(str(root[1]), to_plan=True)
        except registry.RegistryError as error:
            found.problems.append(Problem(root, str(error)))
    devices = AnnotatedDevices(entries)
    # An agent that looks at points is planned after those that provide them.
    for root, kind in sorted(found.kinds.items(), key=lambda pair: (bool(pair[1].reads), pair[1].role != Role.RELAY)):
        if kind.reads:
            found.points |= devices.door_points(found.points)
            _drop_command_paths(found)
        if not kind.reads and root in earlier.configs and is_same(earlier.configs[root], agents[root]):
            found.memos[root] = earlier.memos[root]
            result = earlier.plans[root]
        else:
            found.memos[root] = Memo(earlier.memos.get(root))
            others = _others(kind.reads, entries, found)
            result = planned(kind, Config(root, agents[root], others, memo=found.memos[root]))
        found.configs[root] = agents[root]
        found.plans[root] = result
        found.problems += result.plan.problems
        for points in result.points.values():
            for path, source in points.items():
                found.points.setdefault(path, source)
        for entry, spec in result.plan.bindings.items():
            found.uses += [*uses_of(*kind.flows(spec)), *kind.uses(entry, spec)]
        found.uses += _below_dests(agents[root], found.points, ADOPTS if kind.role in (Role.DRIVER, Role.RELAY) else "")
    for path, value in entries.items():
        if path[:2] == BOARDS:
            found.uses += [Use(path, READS, tile) for tile in _tiles(value)]
    found.points |= devices.door_points(found.points)
    _drop_command_paths(found)
    found.problems += _second_writers(found)
    found.uses += _declarations_of_targets(found)
    found.uses += list(devices.uses(found.points, found.uses))
    found.uses += list(_moving_in(entries, found))
    found.uses = list(dict.fromkeys(found.uses))
    found.awaiting = set(_rooms_that_wait(entries, found))
    return found


def _commanding(found: Survey) -> Iterator[Input]:
    return (input for result in found.plans.values() for input in result.commanding)


def _drop_command_paths(found: Survey) -> None:
    """Remove the points of the inputs that give commands, which their agents do not declare."""
    dests = {input.dest for input in _commanding(found)}
    for path in dests.intersection(source.set for source in found.points.values()):
        found.points.pop(path, None)


def _second_writers(found: Survey) -> Iterator[Problem]:
    for result in found.plans.values():
        for points in result.points.values():
            for path, source in points.items():
                first = found.points.get(path, source)
                if first.config != source.config:
                    yield Problem(source.config, f"{first.config} writes {path} too", code=SHARED_DEST)


def _declarations_of_targets(found: Survey) -> Iterator[Use]:
    """Yield the declarations from which inputs learn that they give commands, also for a device that is yet to come."""
    by_command = {source.set: point for point, source in found.points.items()}
    for input in _commanding(found):
        target = by_command.get(input.dest, input.dest.parent if input.dest[-1:] == (SET,) else None)
        if target is not None:
            yield Use(input.path, READS, SOURCES / target)


def _rooms_that_wait(entries: Mapping[Path, Any], found: Survey) -> Iterator[Path]:
    present = {source.device.whole or source.device.path for source in found.points.values() if source.device}
    for place in requested_places(entries) - present:
        room = About.from_value(entries.get(ABOUT / place)).area
        if room is not None:
            yield USUAL_DEST / element_of(room.casefold())


def _others(reads: Iterable[str], entries: Mapping[Path, Any], found: Survey) -> dict[Path, Any]:
    """Return the entries that a plan looks at, with the declarations that the other agents would write."""
    others: dict[Path, Any] = {}
    for pattern in map(Pattern, reads):
        others |= {path: value for path, value in entries.items() if pattern.matches(path)}
        if pattern.prefix == SOURCES:
            others |= {Path(SOURCES + path): source.value() for path, source in found.points.items()}
    return others


def _moving_in(entries: Mapping[Path, Any], found: Survey) -> Iterator[Use]:
    """Yield the paths of imported rules that a device may take over, once its agent has found it."""
    requests: dict[str, list[Path]] = {}
    for path, entry in entries.items():
        if path[:1] == ("agent",) and isinstance(entry, dict) and entry.keys() >= {"adopt_device", "dest"}:
            for name in device_names(entry):
                requests.setdefault(name, []).append(path)
    if not requests:
        return
    labels = {Path(path[len(ABOUT) :]): value for path, value in entries.items() if path.is_below(ABOUT)}
    named = {
        *labels,
        *(use.target for use in found.uses if use.entry[1:2] == ("rules",) and isinstance(use.target, Path)),
    }
    places = {Path(path[:3]) for path in named if namesakes(path)}
    places -= {path for path, value in labels.items() if isinstance(value, dict) and "kind" in value}
    owners = {path[:3]: source.config[:3] for path, source in found.points.items() if source.config[1:2] != ("hass",)}
    for place in sorted(places, key=str):
        for entry in (entry for name in sorted(namesakes(place)) for entry in requests.get(name, ())):
            if owners.get(place, entry[:3]) == entry[:3]:
                yield Use(entry, WRITES, place, below=True, name=ADOPTS)


def _below_dests(entries: Mapping[Path, Any], points: Mapping[Path, Source], name: str) -> Iterator[Use]:
    """Yield the subtrees in which an agent puts the devices and values that it finds at run time."""
    for entry, value in entries.items():
        if not isinstance(value, dict):
            continue
        if isinstance(dest := value.get("dest"), (str, Path)):
            with suppress(PathError):  # the plan reports it
                path = as_path(dest)
                if path and path not in points:
                    yield Use(entry, WRITES, path, below=True, name=name)
                    if isinstance(src := value.get("src"), str):
                        yield Use(entry, READS, Path.parse(src), below=True, takes_commands=True)


def _tiles(board: Any) -> Iterator[Path]:
    """Yield each path that a board shows, however deeply its tiles are nested."""
    if isinstance(board, dict):
        if isinstance(path := board.get("path"), (str, Path)):
            with suppress(PathError):
                yield as_path(path)
        board = list(board.values())
    for inner in board if isinstance(board, list) else ():
        yield from _tiles(inner)
