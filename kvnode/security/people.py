"""Tells people from programs, and finds them by the names that they have elsewhere. Pure."""

from __future__ import annotations

import re
import unicodedata
from collections.abc import Iterable
from typing import Final

from .rights import Rights, rights_of, rules_in
from .statements import GRANT, USER
from .trustset import TrustSet

BROKER: Final = "house-broker"
ADDRESS: Final = "house-address"


def is_service(name: str, rights: Rights) -> bool:
    """Recognise a house's own programs, agents, which report a status, and devices, which only use MQTT."""
    if name in (BROKER, ADDRESS):
        return True
    is_device = bool(rights.rules) and all(rule.pattern.prefix[:1] == ("mqtt",) for rule in rights.rules)
    is_person = rights.operator or not rights.is_adult
    return not is_person and (rights.is_agent or is_device)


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
