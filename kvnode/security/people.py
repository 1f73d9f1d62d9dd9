"""Tells people from programs, and finds them by the names that they have elsewhere. Pure."""

from __future__ import annotations

import re
import unicodedata
from collections.abc import Iterable, Mapping
from enum import Enum, auto
from typing import Any, Final

from .logins import is_quick, labelled_logins
from .rights import CHILDREN, ENTRANCES, FAMILY, Rights, grantees_of, rights_of, rules_in, visit_of
from .statements import GRANT, USER
from .trustset import TrustSet

BROKER: Final = "house-broker"
ADDRESS: Final = "house-address"
INVITED: Final = re.compile(r"phone(-\d+)?")
"""The labels of the logins that invitations make."""
_OF_GATEWAY: Final = re.compile(r"mqtt-\d+")


class Holder(Enum):
    """The kind of thing that a name of the trust set stands for."""

    NOBODY = auto()
    """The name is free, or its account shows no sign of either a person or a machine."""
    PERSON = auto()
    MACHINE = auto()
    GROUP = auto()


def is_service(name: str, rights: Rights) -> bool:
    """Recognise a house's own programs, agents, which report a status, and devices, which only use MQTT."""
    if name in (BROKER, ADDRESS):
        return True
    is_device = bool(rights.rules) and all(rule.pattern.prefix[:1] == ("mqtt",) for rule in rights.rules)
    is_person = rights.operator or not rights.is_adult
    return not is_person and (rights.is_agent or is_device)


def has_role(trust: TrustSet, name: str) -> bool:
    """Return True for an adult, a child or a guest."""
    value = trust.value(USER, name)
    if value is None:
        return False
    return visit_of(value) is not None or not {FAMILY, CHILDREN}.isdisjoint(grantees_of(trust, name))


def is_own_program(trust: TrustSet, name: str) -> bool:
    """Return True for an agent, and for a server of the house."""
    return name in (BROKER, ADDRESS) or rights_of(trust, name).is_agent


def holder_of(trust: TrustSet, name: str) -> Holder:
    """Judge whose a name is: by its role, then by its rights, and then by its logins."""
    value = trust.value(USER, name)
    if value is None:
        return _holder_without_account(trust, name)
    if is_own_program(trust, name):
        return Holder.MACHINE
    if has_role(trust, name):
        return Holder.PERSON
    rights = rights_of(trust, name)
    acts_for_others = bool((trust.value(GRANT, name) or {}).get("as"))
    if is_service(name, rights) or acts_for_others or "host" in value:
        return Holder.MACHINE
    if rights.operator:
        return Holder.PERSON
    logins = labelled_logins(trust, name)
    if any(map(_OF_GATEWAY.fullmatch, logins)):
        return Holder.MACHINE
    has_password = not all(map(is_quick, logins.values()))
    if "key" in value or has_password or any(map(INVITED.fullmatch, logins)):
        return Holder.PERSON
    return Holder.MACHINE if logins else Holder.NOBODY


def is_shared_with_gateway(trust: TrustSet, name: str) -> bool:
    """Return True if a person's account also has a gateway's login and topics, which release 1.0.0 allowed.

    OwnTracks runs on the person's own phone, so its login does not count.
    """
    if not has_role(trust, name) or not any(map(_OF_GATEWAY.fullmatch, labelled_logins(trust, name))):
        return False
    prefixes = {rule.pattern.prefix[:2] for rule in rules_in(trust.value(GRANT, name) or {})}
    return ("mqtt", "owntracks") not in prefixes


def _holder_without_account(trust: TrustSet, name: str) -> Holder:
    if name in (FAMILY, CHILDREN) or any(name in grantees_of(trust, user) for user in trust.names(USER)):
        return Holder.GROUP
    waiting_rights = Rights(rules_in(trust.value(GRANT, name) or {}))
    return Holder.MACHINE if is_service(name, waiting_rights) else Holder.NOBODY


def namesake_of(trust: TrustSet, name: str) -> str:
    """Return the user whose name differs from a new one only in letter case, or else the name itself."""
    if trust.value(USER, name) is not None:
        return name
    return next((user for user in trust.names(USER) if user.casefold() == name.casefold()), name)


def with_entrances(name: str, old: Mapping[str, Any] | None, new: Mapping[str, Any]) -> dict[str, Any]:
    """Complete a user's `new` statement. A new child may not open entrances, unless the statement allows it.

    Nodes take a missing field for a yes, as release 1.0 stored it. So a child that has none stays without.
    """
    if not _is_child(name, new):
        return {key: value for key, value in new.items() if key != ENTRANCES}
    if old is None or not _is_child(name, old):
        return {ENTRANCES: False, **new}
    kept = {ENTRANCES: old[ENTRANCES]} if ENTRANCES in old else {}
    return {**kept, **new}


def _is_child(name: str, value: Mapping[str, Any]) -> bool:
    return CHILDREN in (name, *value.get("groups", ())) and not value.get("operator")


def people_called(trust: TrustSet, labels: Iterable[str]) -> list[str]:
    """Return the present and removed people whom these labels name, as ``eva_phone`` names Eva.

    The longest name that begins a label counts, and a present user before a removed one.
    """
    former_grants = trust.withdrawn(GRANT)
    removed = {user: Rights(rules_in(former_grants.get(user, {}))) for user in trust.withdrawn(USER)}
    named = []
    for label in map(_words, labels):
        present = [user for user in trust.names(USER) if _begins_with(label, user)]
        people = [user for user in present if not is_service(user, rights_of(trust, user))]
        people += [user for user in removed if _begins_with(label, user) and not is_service(user, removed[user])]
        if people:
            named.append(max(people, key=lambda user: len(_words(user))))
    return list(dict.fromkeys(named))


def _begins_with(label: list[str], name: str) -> bool:
    words = _words(name)
    return bool(words) and label[: len(words)] == words


def _words(text: str) -> list[str]:
    letters = [letter for letter in unicodedata.normalize("NFKD", text) if not unicodedata.combining(letter)]
    return re.findall(r"[^\W_]+", "".join(letters).casefold())
