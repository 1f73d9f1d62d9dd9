"""Works out what a change of rights really does, since rights add up and roles limit them. Pure."""

from __future__ import annotations

import shlex
from collections.abc import Iterator
from typing import Final, NamedTuple

from kvnode.building.access.access_list import AccessList
from kvnode.building.access.detours import Reach, Way, members_of, paths_excepted, paths_used
from kvnode.building.access.losses import described, losses_of
from kvnode.core.path import Pattern
from kvnode.model.household import Household
from kvnode.security.rights import FAMILY, WRITE, rights_of
from kvnode.security.statements import USER
from kvnode.security.trustset import TrustSet

MAX_LOSSES: Final = 20
"""A command that changes rights names this many losses."""


class _Bypass(NamedTuple):
    user: str
    mode: str
    exception: Pattern
    way: Way


class Report(NamedTuple):
    """The exceptions of a grant that are `holding` for all its users, and the `warnings` about it."""

    holding: list[str]
    warnings: list[str]


class GrantEffects:
    """The effects on the user or group `name`. Create it before `trust` changes."""

    def __init__(self, trust: TrustSet, household: Household, name: str) -> None:
        self._trust: Final = trust
        self._household: Final = household
        self._name: Final = name
        self._before: Final = set(self._bypasses())

    def of_new_groups(self) -> list[str]:
        """Name the exceptions that a user now gets past."""
        return _described([bypass for bypass in self._bypasses() if bypass not in self._before])

    def of_grant(self, mode: str, patterns: list[Pattern], exceptions: list[Pattern], *, access: AccessList) -> Report:
        """Name those who get past the exceptions of a new grant, or past earlier ones because of it."""
        bypasses = list(self._bypasses())
        own = [bypass for bypass in bypasses if bypass.mode == mode and bypass.exception in exceptions]
        opened = [bypass for bypass in bypasses if bypass not in self._before and bypass not in own]
        warnings = _described([*own, *opened])
        for exception in exceptions:
            warnings += self._limits_of(exception, mode, access)
        for pattern in patterns:
            warnings += self._refusals(pattern, mode)
        passed = {bypass.exception for bypass in own}
        return Report(
            [exception.text for exception in exceptions if exception not in passed], list(dict.fromkeys(warnings))
        )

    def _reaches(self, users: list[str]) -> dict[str, Reach]:
        return {user: Reach(self._trust, self._household, user) for user in users}

    def _bypasses(self) -> Iterator[_Bypass]:
        for user, reach in self._reaches(users_under(self._trust, self._name)).items():
            rules = [*reach.rights.rules, *(reach.rights.ceiling or ())]
            for mode, exception in dict.fromkeys((rule.mode, pattern) for rule in rules for pattern in rule.except_):
                yield from (_Bypass(user, mode, exception, way) for way in reach.ways_past(exception, mode))

    def _limits_of(self, exception: Pattern, mode: str, access: AccessList) -> Iterator[str]:
        """Name those outside the grant who reach the devices of an exception."""
        paths = [path for path in paths_excepted(self._household, exception, mode) if self._household.affected_by(path)]
        if not paths:
            return
        members = members_of(self._trust, self._name)
        people = [user.name for user in access.users if not user.is_service and not user.rights.operator]
        if members != [self._name]:
            for user, reach in self._reaches([user for user in people if user not in members]).items():
                if reach.rights.visit is None or self._name != FAMILY:
                    yield from _described(
                        [_Bypass(user, mode, exception, way) for way in reach.ways_past(exception, mode)]
                    )
        if ways := access.unlimited(mode):
            yield f"exceptions do not apply to {', '.join(map(str, ways))}; see kv user list"

    def _refusals(self, pattern: Pattern, mode: str) -> Iterator[str]:
        """Name those who cannot use the one device or group that they were given."""
        path = pattern.prefix
        if mode != WRITE or not pattern.is_exact:
            return
        targets = paths_used(self._household, path, mode)
        for user, reach in self._reaches(members_of(self._trust, self._name)).items():
            if not reach.rights.is_agent and not all(reach.allows(target, mode) for target in targets):
                yield f"{user} still cannot set {path}; {shlex.join(['kv', 'may', user, mode, str(path)])} says why"


def users_under(trust: TrustSet, name: str) -> list[str]:
    """Return the users whose rights depend on the grant of a user or group, or else the group itself."""
    users = members_of(trust, name) or [name]
    if name == FAMILY:
        users += [user for user in trust.names(USER) if rights_of(trust, user).visit is not None]
    return users


def loss_warnings(trust: TrustSet, household: Household, name: str, now_s: float) -> list[str]:
    """Name the controls that the user or group `name` appears to have, but cannot use."""
    lines = described(losses_of(trust, household, users_under(trust, name), now_s))
    if len(lines) > MAX_LOSSES:
        lines[MAX_LOSSES:] = [f"{len(lines) - MAX_LOSSES} more cannot be used; kv user list names all"]
    return lines


def entrance_warnings(trust: TrustSet, household: Household, child: str, access: AccessList) -> list[str]:
    """Name the ways by which a child who may not open entrances still can."""
    ways = dict.fromkeys(Reach(trust, household, child).ways_to_entrances())
    lines = [f"{child} may still open {entrance}, {way.why}; to end that: {way.remedy}" for entrance, way in ways]
    if others := access.unlimited(WRITE):
        lines.append(f"the limits of {child} do not apply to {', '.join(map(str, others))}; see kv user list")
    return lines


def _described(bypasses: list[_Bypass]) -> list[str]:
    users: dict[str, list[str]] = {}
    for user, mode, exception, way in bypasses:
        users.setdefault(f"may still {mode} {exception.text}, {way.why}; to end that: {way.remedy}", []).append(user)
    return [f"{', '.join(names)} {text}" for text, names in users.items()]
