"""Checks that an announcement names only topics that its sender could use itself. Pure.

The agent may publish to every topic. Without this check, any login that may announce could borrow that right: it would
announce a plug anew, with the command topic of a door lock.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from functools import cached_property
from typing import Any, Final, NamedTuple, Protocol

from kvagents.framework import AttributeProblem
from kvagents.framework.toolbox.topics import EXACT
from kvagents.mqtt.config import Exchange, read_exchange
from kvagents.mqtt.discovery import Entity, command_topic_keys, kept_settings, map_in
from kvagents.mqtt.mosquitto_acl import Acl
from kvagents.mqtt.platforms import NotUnderstood
from kvagents.mqtt.platforms.parts import EntitySettings
from kvagents.mqtt.tree.authors import WILL
from kvnode.core.path import Path
from kvnode.model.login_policy import LoginPolicy
from kvnode.model.outcomes import unmarked
from kvnode.security.rights import READ, WRITE, Rights, rights_of
from kvnode.security.statements import NODE, USER
from kvnode.security.trustset import TrustSet

from . import shelly

_BRIDGE: Final = "bridge/"
_ANY_TOPIC: Final = "no device/has this topic"
_NO_BROKER: Final = LoginPolicy()


class Signature(NamedTuple):
    """The author of a message, and the user that the node has recorded. A broker names its client in the author."""

    author: str
    principal: str | None
    node: str = ""


class _Sender(Protocol):
    @property
    def name(self) -> str:
        """Its name in a message."""

    def may_use(self, topic: str, *, for_commands: bool) -> bool:
        """Return True if it may name this topic, or filter."""


class _Login:
    """A client of a broker, with the `rights` of a user, the limits of an `acl`, both or neither."""

    def __init__(self, name: str, rights: Rights | None, acl: Acl | None = None) -> None:
        self.name = name or "a client without a login"
        self.devices: Sequence[_Login] = ()
        self._user: Final = name
        self._rights: Final = rights
        self._acl: Final = acl

    def may_use(self, topic: str, *, for_commands: bool) -> bool:
        """A device may have only the right to receive its commands. That counts if no other device receives them."""
        if not for_commands:
            return self._has_share_of(tuple(topic.split("/")))
        if self._may(topic, WRITE):
            return True
        reads_all = self._rights is None and self._may(_ANY_TOPIC, READ)
        is_shared = any(other._may(topic, READ) for other in self.devices if other.name != self.name)
        return self._may(topic, READ) and not reads_all and not is_shared

    def is_device(self) -> bool:
        """Return True for a login that is limited to some topics, and may write nothing else."""
        if self._rights is None:
            return not self._may(_ANY_TOPIC, READ)
        return {rule.pattern.prefix[:1] for rule in self._rights.rules if rule.mode == WRITE} == {(EXACT,)}

    def _may(self, topic: str, mode: str) -> bool:
        if self._acl is not None and not self._acl.may_as_any_client(self._user, topic, write=mode == WRITE):
            return False
        return self._rights is None or self._rights.may((EXACT, *topic.split("/")), mode)

    def _has_share_of(self, levels: tuple[str, ...]) -> bool:
        if self._acl is not None and not self._acl.has_share_of(self._user, levels):
            return False
        if self._rights is None or self._rights.operator:
            return True
        path = (EXACT, *levels)
        return any(rule.covers(_within(path, rule.pattern.prefix), rule.mode) for rule in self._rights.rules)


def _within(path: tuple[str, ...], prefix: Path) -> tuple[str | int, ...]:
    """Fill the wildcards of a filter from the prefix of a right."""
    return tuple(prefix[at] if level in ("+", "#") and at < len(prefix) else level for at, level in enumerate(path))


class _Bridge(NamedTuple):
    name: str
    exchanges: list[Exchange]

    def may_use(self, topic: str, *, for_commands: bool) -> bool:
        is_filter = not for_commands and ("+" in topic or "#" in topic)
        return is_filter or any(one.imports(topic) or one.to_there(topic) for one in self.exchanges)


class Senders:
    """Judges announcements by their `signatures`, which are by topic. `entries` are those of the agents.

    `policies` has that of the broker at each node. Without a `trust` set, only bridges and ACLs set limits.
    """

    def __init__(
        self,
        trust: TrustSet | None,
        signatures: Mapping[str, Signature],
        entries: Mapping[Path, Any],
        policies: Mapping[str, LoginPolicy] | None = None,
    ) -> None:
        self._policies: Final = policies or {}
        self._trust: Final = trust
        self._signatures: Final = signatures
        self._entries: Final = {path: entry for path, entry in entries.items() if isinstance(entry, dict)}
        self._adopted: Final = {str(map_in(entry, "announced").get("id")): entry for entry in self._entries.values()}
        self._senders: Final[dict[tuple[Signature, bool], _Sender | None]] = {}

    def check(self, entity: Entity) -> None:
        """Raise NotUnderstood if the sender may not use a topic of the entity, or of the adopted one with its id."""
        adopted = self._adopted.get(entity.id, {})
        if _changes_nothing(entity, adopted):  # its sender may have been removed since
            return
        key = self._signatures[entity.topic], entity.topic.startswith(f"{shelly.PREFIX}/")
        if key not in self._senders:
            self._senders[key] = self._sender_of(*key)
        if (sender := self._senders[key]) is None:
            return
        for topic, for_commands in (*_topics_in(entity.settings), *_topics_in(map_in(adopted, "entity"))):
            if not sender.may_use(topic, for_commands=for_commands):
                raise NotUnderstood(f"it comes from {sender.name}, which may not use {topic}")

    def _sender_of(self, signature: Signature, is_shelly: bool) -> _Sender | None:
        """Return None for a sender without limits. Only operators and agents can speak for someone else."""
        label, user = unmarked(signature.author), signature.principal
        rights = self._users.get(user or "", Rights(()))
        is_operator = self._trust is None or user is None or user.startswith(f"{NODE} ") or rights.operator
        if not is_operator and not rights.is_agent:
            return self._login(str(user))
        if label.startswith(_BRIDGE):
            return _Bridge(f"the bridge {label.removeprefix(_BRIDGE)}", self._exchanges(label))
        program, _, client = label.partition("/")
        policy = self._policies.get(signature.node, _NO_BROKER)
        is_client = is_operator and (client in self._users or client in policy.names)
        if is_shelly and program == EXACT and not is_client:
            return None  # the agent has asked the Shelly, and chosen the topics itself
        if not is_operator:
            return _Login("the agent's own command", Rights(())) if program == EXACT else self._login(str(user))
        if program == EXACT and policy.is_own(client):
            return self._login(client, policy)
        if self._trust is None:
            return None
        if label == WILL or (label == EXACT and user is not None):
            return _Login("a client's will", Rights(()))
        return self._login(client, policy) if program == EXACT and client else None

    def _login(self, user: str, policy: LoginPolicy = _NO_BROKER) -> _Login:
        acl = Acl("")
        with suppress(ValueError):
            acl = Acl(policy.acl or "")
        logins = {}
        for name in (user, *self._users, *policy.names):
            rights = None if policy.is_own(name) else self._users.get(name, Rights(()))
            logins[name] = _Login(name, rights, acl if policy.is_under_acl(name) else None)
        logins[user].devices = [login for login in logins.values() if login.is_device()]
        return logins[user]

    @cached_property
    def _users(self) -> dict[str, Rights]:
        return {} if self._trust is None else {name: rights_of(self._trust, name) for name in self._trust.names(USER)}

    def _exchanges(self, author: str) -> list[Exchange]:
        exchanges: list[Exchange] = []
        for path, entry in self._entries.items():
            if "bridge" in entry and author == _BRIDGE + ".".join(map(str, path[2:])):
                above = (self._entries.get(Path(path[:size]), {}) for size in range(len(path), 2, -1))
                with suppress(AttributeProblem, TypeError):  # the plan reports it
                    exchanges += map(read_exchange, next((one["topics"] for one in above if "topics" in one), ()))
        return exchanges


def _changes_nothing(entity: Entity, adopted: Mapping[str, Any]) -> bool:
    """Return True if an entry was made from this very announcement."""
    has_its_name = map_in(entity.settings, "device").get("name") in (None, map_in(adopted, "device").get("name"))
    is_in_its_place = entity.topic == map_in(adopted, "announced").get("topic")
    return has_its_name and is_in_its_place and kept_settings(entity) == adopted.get("entity")


def _topics_in(settings: Mapping[str, Any]) -> Iterator[tuple[str, bool]]:
    """Yield the topics that the agent would use for an entity, each with True if it would publish there."""
    commanded = command_topic_keys(settings)
    for key in settings:
        if key.endswith("topic") and key != "json_attributes_topic":
            yield from ((topic, key in commanded) for topic in EntitySettings(settings).texts(key))
    for key in ("availability", "refresh"):
        listed = settings.get(key)
        for item in listed if isinstance(listed, list) else [listed]:
            if isinstance(item, dict):
                yield from ((topic, key == "refresh") for topic in EntitySettings(item).texts("topic"))
