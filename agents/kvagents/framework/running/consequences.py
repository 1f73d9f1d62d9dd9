"""Answers "who uses this?" for an edit, before it is made. Pure but for :func:`affected_by`.

The page, the commands and ``kv plan`` all ask here. An edit may break a rule that never names what is edited: with
``in: Bath``, the word ``fan`` finds a device by its room and its name. So nothing is searched for. Instead, all agents
are planned before and after the edit, and the values that each entry reaches are compared::

    edit      @.about.home.plug   {name: Bath fan, area: Bath}  ->  {name: Bath fan, area: Hall}
    before    agent.rules.house.airing   home.bath.humidity, home.plug
    after     agent.rules.house.airing   home.bath.humidity
    answer    The rule “Airing” will lose Bath fan (Bath)

If only the device's name had changed, the rule would get ``use: {fan: home.plug}``, and lose nothing.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Collection, Iterator, Mapping
from contextlib import suppress
from typing import Any, Final

from kvagents.framework.planning.attributes import Output
from kvagents.framework.planning.config import Config
from kvagents.framework.planning.output_rules import NOTHING
from kvagents.framework.planning.use import ADOPTS, WRITES, Use
from kvagents.framework.running import registry
from kvagents.framework.running.abandoned import abandoned, forgotten
from kvagents.framework.running.edits import (
    Affected,
    Consequences,
    Edit,
    Unjudged,
    Unowned,
    read_surroundings,
    still_affected,
)
from kvagents.framework.running.survey import Survey, by_agent, survey
from kvagents.framework.running.trial import split_for_trial
from kvagents.framework.toolbox.adoption import requested_places
from kvagents.framework.toolbox.partings import Parting, Partings, Way, defies_fail_safe
from kvnode.client import Client
from kvnode.core.path import Path
from kvnode.data.subtrees import ABOUT, SOURCES
from kvnode.model.channels import channels_in
from kvnode.model.points import Point, Points
from kvnode.model.roles import Role
from kvnode.model.sources import Source
from kvnode.model.trial import HouseTrial
from kvnode.model.wording import Wording, entry_name

Entries = Mapping[Path, Any]


class Wiring:
    """The values and channels that each entry of a configuration reaches. Those in `emptied` count as gone."""

    def __init__(self, entries: Entries, surveyed: Survey, emptied: Collection[Path] = ()) -> None:
        self.entries: Final = entries
        self.survey: Final = surveyed
        mistakes = [problem for problem in self.survey.problems if not problem.is_warning]
        self.refused: Final = {problem.path for problem in self.survey.problems}
        self.faulty: Final = self.refused | {problem.path.parent for problem in mistakes}
        """These also include the entries that run with a mistake in one attribute."""
        self._emptied: Final = emptied
        self._channels: Final = channels_in(entries)
        self._points: Final = Points()
        declared = {SOURCES / path: source.value() for path, source in self.survey.points.items()}
        for path, value in {**entries, **declared}.items():
            self._points.take(path, value)
        self._commanded: Final = {source.set: path for path, source in self._points.sources.items()}
        self.wording: Final = Wording(self._points)
        self.reached: Final[defaultdict[Path, set[Path]]] = defaultdict(set)
        for use in filter(self._is_of_a_user, self.survey.uses):
            self.reached[use.entry].update(self._reached_by(use))
        for path, about in self._points.abouts.items():
            for member in about.members:
                self.reached[ABOUT / path].update(self._value_at(member))

    def changed_to(self, entries: Entries, emptied: Collection[Path]) -> Wiring:
        """Return the wiring of other entries."""
        return Wiring(entries, survey(entries, earlier=self.survey), emptied)

    def _is_of_a_user(self, use: Use) -> bool:
        """Return False for the use by which an entry provides a value, and for agents that take whatever there is."""
        kind = self.survey.kinds.get(Path(use.entry[:3]))
        if use.name == ADOPTS or (kind is not None and kind.role is Role.RECORDER):
            return False
        if not isinstance(use.target, Path):
            return kind is not None and kind.role is Role.CONTROLLER
        source = self._points.sources.get(self._commanded.get(use.target, use.target))
        return source is None or source.config[:3] != use.entry[:3]

    def _reached_by(self, use: Use) -> Iterator[Path]:
        if not isinstance(use.target, Path):
            known = self._points.sources.keys() | self._points.abouts.keys() if use.members is None else use.members
            for path in filter(use.covers, known):
                yield from self._value_at(path)
            return
        yield from self._value_at(use.target)
        if use.mode == WRITES:
            yield from (channel.path for channel in self._channels if channel.takes(use.target))

    def _value_at(self, path: Path) -> Iterator[Path]:
        point = self._points.main_of(self._commanded.get(path, path))
        is_emptied = point in self._emptied and point not in self._points.sources
        if self._points.is_point(point) and not is_emptied:
            yield point

    def point(self, path: Path) -> Point:
        """Describe a value."""
        return self._points.point(path)

    def room_of(self, point: Path) -> str | None:
        """Return the room of a point's device."""
        device = self.wording.devices.owner(point)
        return None if device is None else device.room


async def affected_by(kv: Client, edit: Edit, *, earlier: Survey | None = None) -> list[Affected]:
    """Return the entries in the tree that an edit would affect. An `earlier` survey saves work. Raises KvError."""
    entries = await read_surroundings(kv, edit)
    return await still_affected(kv, consequences(entries, edit, earlier=earlier).affected) if entries else []


def consequences(
    entries: Entries, edit: Edit, *, may_follow: bool = False, earlier: Survey | None = None
) -> Consequences:
    """Work out what an edit does to the other `entries`, which :func:`~.edits.read_surroundings` has read.

    With `may_follow`, the caller writes the rules that follow a new name, so these are not affected.
    """
    before = Wiring(entries, survey(entries, earlier=earlier))
    after = before.changed_to(_edited(before, edit), edit.deleted)
    following = _following(before, after, edit) if may_follow else {}
    if following:
        tied = after.changed_to({**after.entries, **following}, edit.deleted)
        following = {entry: rule for entry, rule in following.items() if tied.reached[entry] == before.reached[entry]}
    others = (before.reached.keys() | after.reached.keys()) - edit.paths - following.keys()
    affected = {entry: _affected(entry, before, after) for entry in others if entry in after.entries}
    for entry, outputs in _partings(before, after):
        if entry not in following:
            user = affected.get(entry, Affected(entry, entry_name(entry), [], []))
            pauses = bool(outputs) and all(unjudged.parting.is_paused for unjudged in outputs)
            affected[entry] = user._replace(partings=outputs, pauses=pauses)
    for entry, point, value in abandoned(before.survey, after.survey, HouseTrial.of(entries)):
        user = affected.get(entry, Affected(entry, entry_name(entry), [], []))
        output = Unowned(point, before.wording.name_of(point), value)
        affected[entry] = user._replace(leaves=(*user.leaves, output), unbinds=True)
    for entry, state in forgotten(before.survey, after.survey):
        affected[entry] = affected.get(entry, Affected(entry, entry_name(entry), [], []))._replace(forgets=state)
    return Consequences(
        [affected[entry] for entry in sorted(affected, key=str) if affected[entry].is_changed], following
    )


def _partings(before: Wiring, after: Wiring) -> Iterator[tuple[Path, tuple[Unjudged, ...]]]:
    """Yield the entries that let go of outputs because of the edit."""
    trial = HouseTrial.of(after.entries)
    made_safe = set(_made_safe(after, trial)) if trial.is_on else set()
    for root, kind in before.survey.kinds.items():
        partings = _partings_under(after, before, root) if kind.role is Role.CONTROLLER else {}
        anyway = _partings_under(before, before, root) if partings else {}
        for entry, own in partings.items():
            new = [parting for parting in own if parting not in anyway.get(entry, ())]
            yield entry, tuple(_unjudged(parting, before, after) for parting in new if parting.output not in made_safe)
        if kind.role is Role.CONTROLLER:
            yield from _removed_while_off(before, after, root, besides=partings)


def _removed_while_off(
    before: Wiring, after: Wiring, root: Path, *, besides: Partings
) -> Iterator[tuple[Path, tuple[Unjudged, ...]]]:
    """Yield the entries that keep an output off which the edit removes. Its agent starts nothing as it lets go."""
    removed = before.survey.points.keys() - after.survey.points.keys()
    former = before.survey.plans.get(root)
    if not removed or former is None:
        return
    if_deleted = before.survey.kinds[root].partings(former.plan.bindings, Config(root, {}), {}, before.entries)
    for entry, own in if_deleted.items():
        off = [parting for parting in own if parting.output in removed and parting.value is False]
        if off and entry not in besides:
            staying = (_unjudged(parting._replace(way=Way.STAYS), before, after) for parting in off)
            yield entry, tuple(output for output in staying if not defies_fail_safe(output.point, False))


def _partings_under(wiring: Wiring, before: Wiring, root: Path) -> Partings:
    """Return what the agent at `root` lets go of, if it gets the entries of `wiring`."""
    kind = before.survey.kinds[root]
    planned = wiring.survey.plans.get(root)
    former = before.survey.plans.get(root)
    bindings, _ = split_for_trial(kind, {} if planned is None else planned.plan.bindings, HouseTrial.of(wiring.entries))
    config = Config(root, by_agent(wiring.entries).get(root, {}))
    return kind.partings({} if former is None else former.plan.bindings, config, bindings, before.entries)


def _unjudged(parting: Parting, before: Wiring, after: Wiring) -> Unjudged:
    point = after.point(parting.output)
    if point.source is None:  # the edit may remove the output too
        point = before.point(parting.output)
    return Unjudged(parting, before.wording.name_of(parting.output), point)


def _made_safe(wiring: Wiring, trial: HouseTrial) -> Iterator[Path]:
    """Yield the outputs that get their fail-safe value, because a trial takes them."""
    for root, planned in wiring.survey.plans.items():
        for entry, spec in planned.plan.bindings.items():
            outputs = (flow for flow in wiring.survey.kinds[root].flows(spec) if isinstance(flow, Output))
            commands = {output.src for output in outputs if output.rules.fail_safe is not NOTHING}
            for path, source in planned.points[entry].items():
                if source.set in commands and trial.holds_back(entry, path):
                    yield path


def after_rename(before: Wiring, after: Wiring, new_path: Callable[[Path], Path]) -> list[Affected]:
    """Return the entries that do not follow a change of paths, as when a device thereby leaves its room."""
    affected = []
    for entry, paths in before.reached.items():
        if lost := [path for path in paths if new_path(path) not in after.reached[new_path(entry)]]:
            affected.append(Affected(entry, entry_name(entry), sorted(set(map(before.wording.name_of, lost))), []))
    return affected


def _edited(before: Wiring, edit: Edit) -> dict[Path, Any]:
    """Return the entries after an edit, once the agents have followed it."""
    entries = {path: value for path, value in {**before.entries, **edit.written}.items() if path not in edit.deleted}
    touched = {path[:3] for path in edit.paths}
    for root, own in by_agent(entries).items():
        if root in touched:
            with suppress(registry.RegistryError):
                settled = registry.load(str(root[1]), to_plan=True).settled(root, own, entries)
                entries = {path: value for path, value in entries.items() if path not in own} | dict(settled)
    vacated = requested_places(before.entries) - requested_places(entries)
    for path in [path for path in entries if path.is_below(SOURCES)]:
        point = Path(path[len(SOURCES) :])
        source = Source.from_value(entries[path])
        is_removed = source is not None and source.config in edit.deleted
        is_planned_anew = point in before.survey.points
        if is_planned_anew or is_removed or any(map(point.is_below, vacated)):
            del entries[path]
    return entries


def _following(before: Wiring, after: Wiring, edit: Edit) -> dict[Path, Any]:
    """Tie the words of rules to the devices that they would lose, although these stay in their rooms."""
    rules: dict[Path, Any] = {}
    for use in before.survey.uses:
        point = use.target
        if not (isinstance(point, Path) and use.found_as.isidentifier()) or use.entry in edit.paths:
            continue
        if point not in after.reached[use.entry] and before.room_of(point) == after.room_of(point):
            rule = rules.setdefault(use.entry, before.entries[use.entry])
            rules[use.entry] = rule | {"use": rule.get("use", {}) | {use.found_as: str(point)}}
    return rules


def _affected(entry: Path, before: Wiring, after: Wiring) -> Affected:
    was = before.reached[entry]
    will = after.reached[entry]
    name = before.wording.name_of(Path(entry[len(ABOUT) :])) if entry.is_below(ABOUT) else entry_name(entry)
    if was and not will and entry in after.refused:
        return Affected(entry, name, [], [], stops=True)
    loses = sorted({before.wording.name_of(path) for path in was - will})
    is_mended = not loses and entry in before.faulty
    if is_mended:
        return Affected(entry, name, [], [])
    moved_in = (path for path in will - was if before.wording.devices.owner(path) is not None)
    return Affected(entry, name, loses, sorted(set(map(before.wording.name_of, moved_in))))
