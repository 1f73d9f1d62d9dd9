"""The list of everyone and everything that has access to a house. Pure.

``kv user list`` and the page show it. The commands that end or restore access quote from it.
"""

from __future__ import annotations

import shlex
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from datetime import UTC, datetime
from enum import StrEnum
from typing import Any, Final

from kvnode.core.path import Path, Pattern
from kvnode.data.text.times import rfc3339
from kvnode.model.channels import CHANNELS, WITH_BUTTONS, channels_in
from kvnode.model.login_policy import LOGIN_POLICIES, LoginPolicy
from kvnode.security.last_use import USED, place_of
from kvnode.security.people import is_service, people_called
from kvnode.security.rights import FAMILY, READ, STATUS, WRITE, Rights, grantees_of, rights_of, rules_in
from kvnode.security.statements import GRANT, LOGIN, USER
from kvnode.security.trustset import TrustSet

KEY: Final = "key"
_PAIRINGS: Final = Path(("@", "homekit"))
_HASS: Final = Path(("agent", "hass"))
SUBTREES: Final = (USED, LOGIN_POLICIES, _PAIRINGS, CHANNELS, _HASS)
"""The entries that the list is made of, beside the trust set."""


class Kind(StrEnum):
    """The ways in that need no user of the cluster."""

    MQTT = "MQTT login"
    APPLE_HOME = "Apple Home"
    HOME_ASSISTANT = "Home Assistant"
    CHANNEL = "channel"


@dataclass(frozen=True)
class Grant:
    """The patterns that the user or group `to` may read or write, or the users that it may act ``as``."""

    to: str
    mode: str
    patterns: tuple[str, ...]
    exceptions: tuple[str, ...] = ()

    @property
    def makes_an_agent(self) -> bool:
        """True if it allows reporting a status."""
        return self.mode == WRITE and any(Pattern(text).prefix[:3] == STATUS for text in self.patterns)

    def __str__(self) -> str:
        exceptions = f", except {', '.join(self.exceptions)}" if self.exceptions else ""
        return f"{'act as' if self.mode == 'as' else self.mode} {', '.join(self.patterns)}{exceptions}"

    def row(self) -> dict[str, Any]:
        """Return it as JSON."""
        return {"to": self.to, "mode": self.mode, "patterns": list(self.patterns), "except": list(self.exceptions)}


@dataclass(frozen=True)
class User:
    """A user of the cluster. `used` has the last day for each of the `logins`, and for the key, if it is known."""

    name: str
    rights: Rights
    groups: list[str]
    grants: list[Grant]
    logins: list[str]
    used: dict[str, str]
    has_key: bool
    host: str | None

    @property
    def is_service(self) -> bool:
        """True for a program or a device."""
        return is_service(self.name, self.rights)

    def role(self) -> dict[str, Any]:
        """Return the role in the household with its details, as JSON."""
        rights = self.rights
        if rights.visit is not None:
            until = datetime.fromtimestamp(rights.visit.until_s, UTC)
            return {"role": "guest", "rooms": list(rights.visit.rooms), "until": rfc3339(until)}
        if rights.is_child:
            return {"role": "child", "entrances": rights.opens_entrances}
        return {"role": "adult"} if FAMILY in self.groups and not rights.operator else {}

    def row(self) -> dict[str, Any]:
        """Return it as JSON."""
        return {
            "user": self.name,
            "operator": self.rights.operator,
            "groups": self.groups,
            "key": self.has_key,
            "logins": self.logins,
            "host": self.host,
            "kind": "user",
            "service": self.is_service,
            "used": self.used,
            "rights": [grant.row() for grant in self.grants],
            **self.role(),
        }


@dataclass(frozen=True)
class OtherWay:
    """A way in beside the users' logins. Its name is that of the present or former `people`, if there are any."""

    kind: Kind
    name: str
    allows: str
    remedy: str
    people: list[str] = field(default_factory=list)
    used: str | None = None

    def __str__(self) -> str:
        return f"{self.kind} {self.name}"

    def row(self) -> dict[str, Any]:
        """Return it as JSON."""
        texts = {"kind": str(self.kind), "name": self.name, "allows": self.allows, "remedy": self.remedy}
        return {**texts, "people": self.people, "last_used": self.used}


@dataclass(frozen=True)
class AccessList:
    """All `users`, all `grants`, and the `others` that get in."""

    users: list[User]
    grants: list[Grant]
    others: list[OtherWay]

    def unlimited(self, mode: str) -> list[OtherWay]:
        """Return the ways to devices at which no person's rights are checked."""
        return [way for way in self.others if not way.people and not (mode == READ and way.kind is Kind.CHANNEL)]


def access_list(trust: TrustSet, entries: Mapping[Path, Any]) -> AccessList:
    """Make the list from the trust set and the entries of :data:`SUBTREES`."""
    days = {path.parent: str(path[-1]) for path in sorted(entries, key=str) if path[:-2] == USED}
    grants = {name: list(_grants(name, trust.value(GRANT, name) or {})) for name in trust.names(GRANT)}
    logins: dict[str, dict[str, Mapping[str, Any]]] = {}
    for name in trust.names(LOGIN):
        owner, _, label = name.partition(".")
        logins.setdefault(owner, {})[label] = trust.value(LOGIN, name) or {}
    users = []
    for name in trust.names(USER):
        value = trust.value(USER, name) or {}
        secrets = ({KEY: value} if KEY in value else {}) | logins.get(name, {})
        places = {label: place_of(name, secret) for label, secret in secrets.items()}
        grantees = grantees_of(trust, name)
        user = User(
            name=name,
            rights=rights_of(trust, name),
            groups=grantees[1:],
            grants=[grant for grantee in grantees for grant in grants.get(grantee, ())],
            logins=list(logins.get(name, ())),
            used={label: days[place] for label, place in places.items() if place in days},
            has_key=KEY in value,
            host=value.get("host"),
        )
        users.append(user)
    others = [*_broker_logins(entries, days), *_pairings(entries), *_assistants(entries), *_channels(trust, entries)]
    return AccessList(users, [grant for own in grants.values() for grant in own], others)


def _grants(name: str, stored: Mapping[str, Any]) -> Iterator[Grant]:
    alike: dict[tuple[str, tuple[str, ...]], dict[str, None]] = {}
    for rule in rules_in(stored):
        exceptions = tuple(pattern.text for pattern in rule.except_)
        alike.setdefault((rule.mode, exceptions), {})[rule.pattern.text] = None
    for (mode, exceptions), patterns in alike.items():
        yield Grant(name, mode, tuple(patterns), exceptions)
    if stored.get("as"):
        yield Grant(name, "as", tuple(stored["as"]))


def _broker_logins(entries: Mapping[Path, Any], days: Mapping[Path, str]) -> Iterator[OtherWay]:
    allowed: dict[str, list[str]] = {}
    for path, value in entries.items():
        if path[:-1] != LOGIN_POLICIES:
            continue
        policy = LoginPolicy.from_value(value)
        for name in policy.names:
            allowed.setdefault(name, []).append(f"{_topics_of(name, policy)} on {path[-1]}")
        if policy.anonymous or policy.any_name:
            topics = f"{_topics_of('', policy)} on {path[-1]}"
            yield OtherWay(Kind.MQTT, "without a password", topics, "let that broker ask for passwords")
    for name, places in allowed.items():
        remedy = shlex.join(["kv", "mqtt", "user", "remove", name])
        yield OtherWay(Kind.MQTT, name, ", ".join(places), remedy, used=days.get(place_of(name, None)))


def _topics_of(login: str, policy: LoginPolicy) -> str:
    topics = "all topics" if policy.acl is None else "the topics of its ACL"
    return f"{topics} except kv/" if policy.withholds_values(login) else topics


def _pairings(entries: Mapping[Path, Any]) -> Iterator[OtherWay]:
    for path, value in entries.items():
        if path[:-1] != _PAIRINGS or not isinstance(value, dict) or not isinstance(value.get("phones"), dict):
            continue
        remedy = f"remove the person in the Home app, or unpair all with {shlex.join(['kv', 'delete', str(path)])}"
        for phone in value["phones"]:
            yield OtherWay(Kind.APPLE_HOME, str(phone), f"the devices of homekit/{path[-1]}", remedy)


def _assistants(entries: Mapping[Path, Any]) -> Iterator[OtherWay]:
    for name in dict.fromkeys(str(path[2]) for path in entries if path.is_below(_HASS) and path != _HASS):
        yield OtherWay(Kind.HOME_ASSISTANT, "users", f"the devices of hass/{name}", "remove the user in Home Assistant")


def _channels(trust: TrustSet, entries: Mapping[Path, Any]) -> Iterator[OtherWay]:
    for channel in channels_in(entries):
        people = people_called(trust, map(str, channel.path[3:]))
        events = ", ".join(pattern.text for pattern in channel.events)
        if any(trust.value(USER, person) is None for person in people):
            allows = f"gets the messages at {events} by {channel.method}, but cannot answer"
        elif channel.method in WITH_BUTTONS:
            limit = f"with the rights of {', '.join(people)}" if people else "with any button"
            allows = f"answers the questions at {events} by {channel.method}, {limit}"
        else:
            continue
        remedy = f"delete it from the house's files, or run {shlex.join(['kv', 'delete', str(channel.path)])}"
        yield OtherWay(Kind.CHANNEL, str(Path(channel.path[1:])), allows, remedy, people)
