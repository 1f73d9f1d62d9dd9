"""Finds the ways by which a user reaches a value without a right on it. Pure.

Nothing is decided here. ``kv may`` and ``kv grant`` use this to show what the rights amount to.
"""

from __future__ import annotations

import shlex
from collections.abc import Iterator, Mapping, Sequence
from typing import Final, NamedTuple

from kvnode.core.path import Path, Pattern, Wildcard
from kvnode.model.device_model import PartRole, find_devices
from kvnode.model.household import Household, closes, paths_in
from kvnode.security.rights import READ, WRITE, Rights, Rule, grantees_of, is_excepted, rights_of, rules_in
from kvnode.security.statements import GRANT, USER
from kvnode.security.trustset import TrustSet

from .guests import with_rooms
from .household import commands_reached, refusal

_ANY_RULE: Final = Path(("agent", "rules", "house", "+"))
_ANY_TOPIC: Final = Path(("mqtt", "+", "+", "+"))


class Way(NamedTuple):
    """The reason `why` a user reaches a value, and the command that ends it."""

    why: str
    remedy: str


def paths_used(household: Household, path: Path, mode: str) -> list[Path]:
    """Return the paths that ``kv get`` reads or ``kv set`` writes for a value, a device or a group."""
    points = household.points
    if path[:1] in (("@",), ()):
        return [path]
    group = points.group(path)
    if group is not None and group.points:
        return group.paths if mode == READ else [point.command or point.path for point in group.targets]
    if mode == READ:
        return [points.main_of(path)]
    point = points.point(points.commanded(path, 0))
    return [point.command or point.path]


def paths_excepted(household: Household, exception: Pattern, mode: str) -> list[Path]:
    """Return the readings or commands that an exception is about, or else one path that it would match."""
    points = household.points
    named = [path for path in (*points.sources, *points.abouts) if is_excepted(exception, path)]
    known = [path for path in named if points.is_point(path) or points.group(path) is not None]
    used = [target for path in known for target in paths_used(household, path, mode)]
    example = Path(element.value if isinstance(element, Wildcard) else element for element in exception.elements)
    return list(dict.fromkeys(used)) or [example]


def rights_in(
    trust: TrustSet, household: Household, user: str, more: Mapping[str, Sequence[Rule]] | None = None
) -> Rights:
    """Return a user's rights as a node applies them. A group that has no members yet stands for the first one."""
    if trust.value(USER, user) is None:
        granted = Rights([*rules_in(trust.value(GRANT, user) or {}), *(more or {}).get(user, ())])
    else:
        granted = rights_of(trust, user, more)
    return with_rooms(granted, lambda: household)


def indirect_writes(household: Household) -> list[tuple[Path, str | bool | None]]:
    """Return the paths that set other devices, each with a value that does so. None stands for any."""
    writes = [(path, effect.on) for effect in household.effects() for path in paths_in([effect.path])]
    for effect in household.published_openings():
        points = map(household.points.point, paths_in([effect.path]))
        writes += [(point.command or point.path, effect.on) for point in points]
    writes += [(path, None) for path in household.fanning_out()]
    return list(dict.fromkeys(writes))


class Reach:
    """All that one `user` can get at in a house."""

    def __init__(self, trust: TrustSet, household: Household, user: str) -> None:
        self._trust: Final = trust
        self._household: Final = household
        self._user: Final = user
        self.rights: Final = rights_in(trust, household, user)

    def allows(self, path: Path, mode: str) -> bool:
        """Return True if the user may read or write the path itself."""
        return self._allows(self.rights, path, mode)

    def ways_past(self, exception: Pattern, mode: str) -> list[Way]:
        """Return the ways by which the user reaches something that an exception names."""
        ways: list[Way] = []
        for path in paths_excepted(self._household, exception, mode):
            ways += self._direct_ways(path, mode, exception) if self.allows(path, mode) else self.detours(path, mode)
        return list(dict.fromkeys(ways))

    def ways_to_entrances(self) -> Iterator[tuple[Path, Way]]:
        """Yield the entrances that the user may not open, each with a way that remains."""
        for device in find_devices(self._household.points).values():
            if not device.is_entrance:
                continue
            for command in (part.point.command for part in device.parts if part.role is PartRole.CONTROL):
                if command is not None and not self.allows(command, WRITE):
                    yield from ((device.path, way) for way in self.detours(command, WRITE))

    def detours(self, path: Path, mode: str) -> Iterator[Way]:
        """Yield the ways to a path that the user may not read or write."""
        yield from self._as_others(path, mode)
        devices = self._household.affected_by(path)
        if not devices:
            return
        sources = [part.point.source for part in devices[0].parts if part.point.source is not None]
        for entry in (_ANY_RULE, *(source.config for source in sources)):
            yield from self._through("by configuring an agent", entry, WRITE, Pattern("agent.#"))
        if any(source.agent.startswith("mqtt/") for source in sources):
            yield from self._through("through its MQTT topics", _ANY_TOPIC, mode, Pattern("mqtt.#"))
        if mode == WRITE:
            for cause in self._causes_of(path):
                yield Way(f"through {cause}", self._without(cause))

    def _allows(self, rights: Rights, path: Path, mode: str, value: object = None) -> bool:
        if not rights.may(path, mode):
            return False
        is_guarded = mode == WRITE and rights.depends_on_devices and not rights.is_agent
        return not is_guarded or refusal(self._household, rights, path, value) is None

    def _direct_ways(self, path: Path, mode: str, exception: Pattern) -> list[Way]:
        user, *groups = grantees_of(self._trust, self._user)
        if self.rights.operator:
            options = [f"--group={group}" for group in groups]
            return [Way("as an operator", shlex.join(["kv", "user", "add", user, *options]))]
        if not is_excepted(exception, path):  # a command that is elsewhere, or the member of a group
            exception = Pattern.exact((self._household.commanded_at(path) or [path])[0])
        ways = list(self._through("", path, mode, exception))
        if not ways and self.rights.visit is not None:
            return [Way("as a guest of its room", shlex.join(["kv", "user", "remove", user]))]
        return ways

    def _through(self, how: str, path: Path, mode: str, exception: Pattern) -> Iterator[Way]:
        """Yield a way for each grant that covers a path. Its remedy adds the `exception`."""
        covering = {(rule.pattern, rule.except_) for rule in self.rights.covering(path, mode)}
        for grantee in grantees_of(self._trust, self._user):
            rules = [rule for rule in rules_in(self._trust.value(GRANT, grantee) or {}) if rule.mode == mode]
            for rule in rules:
                if (rule.pattern, rule.except_) not in covering:
                    continue
                whose = "an earlier grant" if grantee == self._user else f"the group {grantee}'s grant"
                grant = f"{whose} of {rule.pattern.text}"
                yield Way(f"{how}, with {grant}" if how else f"by {grant}", _narrowing(grantee, rule, rules, exception))

    def _without(self, cause: Path) -> str:
        return " && ".join(way.remedy for way in self._direct_ways(cause, WRITE, Pattern.exact(cause)))

    def _as_others(self, path: Path, mode: str) -> Iterator[Way]:
        for name in (self._trust.value(GRANT, self._user) or {}).get("as", ()):
            others = (rights_in(self._trust, self._household, other) for other in members_of(self._trust, name))
            if any(self._allows(rights, path, mode) for rights in others):
                yield Way(f"by acting as {name}", shlex.join(["kv", "revoke", self._user, "as", name]))

    def _causes_of(self, command: Path) -> list[Path]:
        """Return the scenes, helpers, weeks and groups of a bus with which the user gives a command."""
        causes = [
            cause
            for cause, value in indirect_writes(self._household)
            if self.rights.may(cause, WRITE) and self._leads_to(cause, value, command)
            if self._allows(self.rights, cause, WRITE, value)
        ]
        return list(dict.fromkeys(causes))

    def _leads_to(self, cause: Path, value: object, command: Path) -> bool:
        household = self._household
        consequences = household.consequences(cause, value)
        for write in (*consequences, *(opening.write for opening in household.openings(consequences))):
            for device in household.affected_by(write.path):
                only_closes = device.is_entrance and closes(household, write)
                if command in commands_reached(device, write.path) and not only_closes:
                    return True
        return False


def members_of(trust: TrustSet, name: str) -> list[str]:
    """Return the users who have the grant of a user or group."""
    return [user for user in trust.names(USER) if name in grantees_of(trust, user)]


def _narrowing(grantee: str, rule: Rule, siblings: list[Rule], exception: Pattern) -> str:
    """Return the commands that add an exception to a rule. Revoking it also revokes the `siblings` of its pattern."""
    words = [grantee, rule.mode, rule.pattern.text]
    revoke = shlex.join(["kv", "revoke", *words])
    if rule.pattern.is_exact or is_excepted(exception, rule.pattern.prefix):
        return revoke
    kept = [pattern for sibling in siblings if sibling.pattern == rule.pattern for pattern in sibling.except_]
    options = [word for pattern in dict.fromkeys([*kept, exception]) for word in ("--except", pattern.text)]
    return f"{revoke} && {shlex.join(['kv', 'grant', *words, *options])}"
