"""Finds the controls that a user's grants cover, but that are refused because of what they set. Pure.

An exception for one lamp also disables each scene that sets this lamp, with all else that the scene would do. Nothing
is decided here: each control, and each grant that is offered as a remedy, is put to the judge in :mod:`.household`.
"""

from __future__ import annotations

import shlex
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any, Final, NamedTuple

from kvnode.core.path import Path, Pattern
from kvnode.data.text.plural import counted
from kvnode.model.device_model import Device, find_devices
from kvnode.model.effects import AFTER_ANSWERS, Effect, effects_in
from kvnode.model.household import Consequence, Household, paths_in
from kvnode.model.point import Point
from kvnode.security.people import is_service
from kvnode.security.rights import FAMILY, READ, WRITE, Rights, Rule, Visit, grantees_of, rules_in
from kvnode.security.statements import GRANT
from kvnode.security.trustset import TrustSet

from .detours import indirect_writes, rights_in
from .household import Obstacle, beyond_everyday_use, commands_reached, obstacles
from .private_rooms import can_use, commands_of, is_for_guests, private_paths

MAX_NAMED: Final = 5
"""The number of devices that the reason of one loss names."""
_OTHER_WORD: Final = ""
"""Stands for each text that no rule asks for."""


class Loss(NamedTuple):
    """A user cannot `action` at the `control`, because of `why`. `action` completes "eva cannot"."""

    control: Path
    action: str
    why: str
    remedy: str
    is_accidental: bool = False
    """True if an exception also costs the user devices that it does not name."""

    def __str__(self) -> str:
        return f"cannot {self.action}, since {self.why}"

    def row(self) -> dict[str, Any]:
        """Return it as JSON."""
        return {"path": str(self.control), "what": str(self), "remedy": self.remedy}


class _Attempt(NamedTuple):
    """One `value` for a control. `chains` has the consequences of each write that a client makes for it."""

    value: Any
    chains: list[list[Consequence]]


class _Control(NamedTuple):
    """Something at `path` that sets other things. A user appears to have it if their grants cover `granted`."""

    path: Path
    granted: Path
    attempts: list[_Attempt]
    asked_by: str | None = None
    """The rule whose question this is."""
    is_group: bool = False
    """True if the client writes to each member itself."""


class _Snapshot(Household):
    """A household whose statuses do not change, so that their effects are parsed once for all controls."""

    def __init__(self, household: Household) -> None:
        super().__init__(household.points)
        self._effects: Final = list(household.effects())
        self._openings: Final = list(household.published_openings())

    def effects(self) -> Iterator[Effect]:
        return iter(self._effects)

    def published_openings(self) -> Iterator[Effect]:
        return iter(self._openings)


def losses_of(trust: TrustSet, household: Household, users: Iterable[str], now_s: float) -> dict[Loss, list[str]]:
    """Return the losses of these users, each with those who suffer it."""
    household = _Snapshot(household)
    controls: list[_Control] | None = None
    by_terms: dict[object, list[Loss]] = {}
    sufferers: dict[Loss, list[str]] = {}
    for user in users:
        rights = rights_in(trust, household, user)
        has_left = rights.visit is not None and rights.visit.is_over(now_s)
        if rights.operator or rights.is_agent or has_left:
            continue
        if controls is None:
            controls = [*_single_controls(household), *_groups(household), *_questions(household)]
        search = _Search(trust, household, user, rights)
        if search.terms not in by_terms:
            by_terms[search.terms] = search.losses(controls)
        for loss in by_terms[search.terms]:
            sufferers.setdefault(loss, []).append(user)
    return dict(sorted(sufferers.items(), key=lambda item: not item[0].is_accidental))


def described(losses: Mapping[Loss, Sequence[str]]) -> list[str]:
    """Return a line for each loss."""
    return [f"{', '.join(users)} {loss}; to mend that, {loss.remedy}" for loss, users in losses.items()]


def _single_controls(household: Household) -> Iterator[_Control]:
    """Yield the scenes, helpers, weeks, groups of a bus, and devices that make a rule open an entrance."""
    guards: dict[Path, list[Any]] = {}
    for command, guard in indirect_writes(household):
        guards.setdefault(command, []).append(guard)
    for command, asked_for in guards.items():
        path = next(iter(household.commanded_at(command)), command)
        values = _values_of(household.points.point(path), asked_for)
        attempts = [_Attempt(value, [household.consequences(command, value)]) for value in values]
        yield _Control(path, command, attempts)


def _groups(household: Household) -> Iterator[_Control]:
    for path, group in household.points.groups(parts=()).items():
        commands = [point.command or point.path for point in group.targets]
        attempts = []
        for value in _values_of(group.points[0], ()):
            attempts.append(_Attempt(value, [household.consequences(command, value) for command in commands]))
        yield _Control(path, path, attempts, is_group=True)


def _questions(household: Household) -> Iterator[_Control]:
    questions: dict[tuple[str, str], list[Effect]] = {}
    for status in household.points.statuses.values():
        for effect in effects_in(status.entry.get(AFTER_ANSWERS, ())):
            questions.setdefault((effect.rule, effect.path), []).append(effect)
    for (rule, text), effects in questions.items():
        for path in paths_in([text]):
            actions = dict.fromkeys([*(effect.on for effect in effects if isinstance(effect.on, str)), _OTHER_WORD])
            attempts = [_Attempt(action, [household.consequences(path, action, effects)]) for action in actions]
            yield _Control(path.parent, path.parent, attempts, asked_by=rule)


def _values_of(point: Point, asked_for: Sequence[Any]) -> Sequence[Any]:
    """Return a value for each case that the judge tells apart. None stands for any."""
    if words := [word for word in asked_for if isinstance(word, str)]:
        return point.options or list(dict.fromkeys([*words, _OTHER_WORD]))
    if point.kind is not None and point.kind.type == "boolean":
        return (True, False)
    return (100, 0) if point.kind_name == "cover" else (None,)


class _Search:
    """Looks for the losses of one user."""

    def __init__(self, trust: TrustSet, household: Household, user: str, rights: Rights) -> None:
        self._trust: Final = trust
        self._household: Final = household
        self._user: Final = user
        self._rights: Final = rights
        grants = [(name, rules_in(trust.value(GRANT, name) or {})) for name in grantees_of(trust, user)]
        self._grants: Final = [(name, rule) for name, rules in grants for rule in rules if rule.mode == WRITE]
        self._is_service: Final = is_service(user, rights)
        self.terms: Final = (rights.terms, tuple(self._grants), self._is_service, rights.visit and user)
        """Users with equal terms have the same losses."""

    def losses(self, controls: Iterable[_Control]) -> list[Loss]:
        """Return the controls that are refused, and the devices that an old grant covers without their commands."""
        refused = [loss for control in controls if (loss := self._loss_at(control))]
        return refused if self._is_service else [*self._useless_rooms(), *refused, *self._readings_only()]

    def _loss_at(self, control: _Control) -> Loss | None:
        rights = self._rights
        if not rights.may(control.granted, WRITE):
            return None
        if not control.is_group and beyond_everyday_use(self._household, rights, control.granted):
            return None
        refused = []
        in_the_way = []
        for attempt in control.attempts:
            met = self._obstacles(rights, control, attempt)
            if met and not any(self._is_own_limit(control, obstacle) for obstacle in met):
                refused.append(attempt)
                in_the_way += met
        if not refused:
            return None
        barred = {obstacle.device.path for obstacle in in_the_way}
        is_excepted = any(self._barring_grantee(obstacle) for obstacle in in_the_way)
        return Loss(
            control.path,
            action=_action(control, refused),
            why=self._why(in_the_way),
            remedy=self._remedy(control, refused, in_the_way),
            is_accidental=is_excepted and not barred.issuperset(self._devices_set(control, refused)),
        )

    def _obstacles(self, rights: Rights, control: _Control, attempt: _Attempt) -> list[Obstacle]:
        household = self._household
        met: list[Obstacle] = []
        for chain in attempt.chains:
            write = chain[0]
            if control.is_group and not rights.may(write.path, WRITE):
                devices = household.affected_by(write.path)[:1]
                met += [Obstacle(write, device, f"write {write.path}") for device in devices]
            elif rights.depends_on_devices:
                met += obstacles(household, rights, chain)
        return met

    def _is_own_limit(self, control: _Control, obstacle: Obstacle) -> bool:
        """Return True if the control itself is not for this user, like a lock for a child."""
        own = self._household.device_at(control.path)
        return own is not None and own.path == obstacle.device.path and obstacle.write.rule is None

    def _devices_set(self, control: _Control, attempts: Iterable[_Attempt]) -> Iterator[Path]:
        """Yield the single devices that a control sets, apart from scenes and helpers."""
        for attempt in attempts:
            for write in (write for chain in attempt.chains for write in chain):
                for device in self._household.commanded_by(write.path):
                    if not device.members and all(part.path != control.path for part in device.parts):
                        yield device.path

    def _barring_grantee(self, obstacle: Obstacle) -> str | None:
        """Return the user or group whose exception is in the way, if any."""
        for command in commands_reached(obstacle.device, obstacle.write.path):
            for name, rule in self._grants:
                if self._rights.is_barred(command, WRITE) and self._rights.excepts(rule, command):
                    return name
        return None

    def _why(self, in_the_way: Iterable[Obstacle]) -> str:
        limits: dict[str, list[Path]] = {}
        for obstacle in in_the_way:
            limits.setdefault(self._limit(obstacle), []).append(obstacle.device.path)
        return "it sets " + ", and ".join(f"{_listed(paths)} ({limit})" for limit, paths in limits.items())

    def _limit(self, obstacle: Obstacle) -> str:
        rights = self._rights
        device = obstacle.device
        if device.is_for_adults and not rights.is_adult:
            return "for adults only"
        if device.is_entrance and not rights.is_adult and not rights.opens_entrances:
            return "an entrance, which they may not open"
        if any(rights.is_barred(command, WRITE) for command in commands_reached(device, obstacle.write.path)):
            return "barred by an exception"
        if rights.visit is not None:
            return "not for guests"
        return "an entrance on which they have no right" if device.is_entrance else "not granted to them"

    def _remedy(self, control: _Control, refused: Sequence[_Attempt], in_the_way: Sequence[Obstacle]) -> str:
        """Name the edit that takes the devices out of the control, and a grant if the judge accepts one."""
        devices = list(dict.fromkeys(obstacle.device.path for obstacle in in_the_way))
        places = dict.fromkeys(self._place_of(control, obstacle) for obstacle in in_the_way)
        edit = f"take {_listed(devices)} out of {' and '.join(places)}"
        grantee = next(filter(None, map(self._barring_grantee, in_the_way)), self._user)
        for paths in ([control.path], devices):
            rights = rights_in(self._trust, self._household, self._user, more={grantee: list(map(_rule_on, paths))})
            if not any(self._obstacles(rights, control, attempt) for attempt in refused):
                grant = shlex.join(["kv", "grant", grantee, WRITE, *(Pattern.exact(path).text for path in paths)])
                return f"{edit}, or allow it: {grant}"
        return edit

    def _place_of(self, control: _Control, obstacle: Obstacle) -> str:
        if obstacle.write.rule is not None:
            return f"the rule {_rule_name(obstacle.write.rule)}"
        is_week = self._household.points.point(control.path).kind_name == "week"
        return f"the rule that follows {control.path}" if is_week else f"the group {control.path}"

    def _useless_rooms(self) -> Iterator[Loss]:
        """Yield the rooms that give a guest nothing, or none of their controls."""
        visit = self._rights.visit
        if visit is None:
            return
        devices = find_devices(self._household.points)
        for room in visit.rooms:
            in_room = [device for device in devices.in_room(room) if device.is_everyday]
            usual = [device for device in in_room if is_for_guests(device)]
            controls = [device for device in usual if commands_of(device)]
            if any(can_use(self._rights, device) for device in controls or in_room):
                continue
            if usual:
                why = "its devices are closed to the family"
                remedy = self._remedy_for_room(visit, controls or usual)
            else:
                why = "it has no device that is for guests"
                remedy = "move one into it, or choose another room"
            yield Loss(Path(()), f"use the room {room}", why, remedy)

    def _remedy_for_room(self, visit: Visit, closed: Sequence[Device]) -> str:
        family = rules_in(self._trust.value(GRANT, FAMILY) or {})
        if set(private_paths(self._household, family, visit.rooms)) - set(visit.private):
            return f"invite {self._user} to the room again"
        patterns = [Pattern.exact(device.path).text for device in closed]
        modes = (READ, WRITE) if any(map(commands_of, closed)) else (READ,)
        grants = (shlex.join(["kv", "grant", self._user, mode, *patterns]) for mode in modes)
        return f"allow it: {' && '.join(grants)}"

    def _readings_only(self) -> Iterator[Loss]:
        """A grant from before 1.0 covers only the paths that it matches."""
        rights = self._rights
        for grantee, rule in self._grants:
            if rule.on_devices:
                continue
            points = []
            for path, source in self._household.points.sources.items():
                if source.set is None or rights.may(source.set, WRITE) or rights.excepts(rule, source.set):
                    continue
                if rule.covers(path, WRITE) or rule.covers(path.parent, WRITE):
                    points.append((path, source.set))
            if not points:
                continue
            renewed = rights_in(self._trust, self._household, self._user, {grantee: [rule._replace(on_devices=True)]})
            if paths := [path for path, command in points if renewed.may(command, WRITE)]:
                options = [word for exception in rule.except_ for word in ("--except", exception.text)]
                grant = shlex.join(["kv", "grant", grantee, WRITE, rule.pattern.text, *options])
                why = f"the grant of {rule.pattern.text} was made by an older version, and does not cover the commands"
                yield Loss(paths[0], f"set {_listed(paths)}", why, f"repeat it: {grant}")


def _action(control: _Control, refused: Sequence[_Attempt]) -> str:
    """Say what is refused, with the values unless that is all of them."""
    values = [attempt.value for attempt in refused]
    is_all = len(refused) == len(control.attempts) or _OTHER_WORD in values
    words = " or ".join(str(value).lower() if isinstance(value, bool) else str(value) for value in values)
    if control.asked_by is None:
        return f"use {control.path}" if is_all else f"set {control.path} to {words}"
    question = f"the question of the rule {_rule_name(control.asked_by)}"
    return f"answer {question}" if is_all else f"answer {words} to {question}"


def _rule_on(path: Path) -> Rule:
    """Return the rule that ``kv grant`` makes for one path."""
    return Rule(Pattern.exact(path), (), WRITE, on_devices=True)


def _rule_name(author: str) -> str:
    return author.partition(".")[2]


def _listed(paths: Iterable[Path]) -> str:
    names = list(dict.fromkeys(map(str, paths)))
    more = f" and {counted(len(names) - MAX_NAMED, 'other')}" if len(names) > MAX_NAMED else ""
    return ", ".join(names[:MAX_NAMED]) + more
