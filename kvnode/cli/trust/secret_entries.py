"""The places that hold secrets, in the tree and on a host's disk. Pure.

A dump to share leaves them out, and the removal of a stolen host names them.

Unlike the filters for logs, this must not suspect every ``pin`` or ``key``: an entry that it names is left out whole.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from functools import lru_cache
from typing import Any, Final, NamedTuple

from kvnode.core.path import Path
from kvnode.data.schemas import agent_schema
from kvnode.data.system.redact import URL, keys_in_url, secret_keys


class SecretPlace(NamedTuple):
    """A secret, and how to replace it. One without a `remedy` is useless to the thief of a host."""

    what: str
    remedy: str = ""


SUBTREES: Final = {
    Path.parse("@.mqtt.passwords"): SecretPlace(
        "the MQTT password hashes at @.mqtt.passwords", "give each login a new password with kv mqtt user add"
    ),
    Path.parse("@.homekit"): SecretPlace("Apple Home's key at @.homekit", "delete its entry there, and pair again"),
    Path.parse("@.files"): SecretPlace(
        "the house's files at @.files", "replace any secret in their comments or options where it was issued"
    ),
    Path.parse("@.logins"): SecretPlace("the logins of browsers, sealed with their cookies"),
    Path.parse("@.messages"): SecretPlace("copies of messages, with the IDs of their questions"),
    Path.parse("@.inbox"): SecretPlace("the IDs of open questions, from which their buttons are derived"),
    Path.parse("@.notify"): SecretPlace("waiting messages with their buttons"),
}
OWN_FILES: Final = (
    SecretPlace(
        "all in its secrets.yaml and KNX keyrings, and the tokens and keys that were entered on the page",
        "replace them at their devices and services",
    ),
    SecretPlace(
        "the page's TLS key, which the hosts of a house share",
        "delete web.pem in the page's folder on each host, or replace your own certificate, and restart the page",
    ),
    SecretPlace(
        "its broker's TLS key and MQTT password file, if it had them",
        "remove that certificate from your MQTT clients, and set new passwords with kv mqtt user add",
    ),
)
"""The secrets in the folders of kvnode's programs, and so in a backup."""
FILES: Final = (
    *OWN_FILES,
    SecretPlace("the tokens of programs that ran there, such as Zigbee2MQTT", "replace them with kv user token"),
    SecretPlace("all in the backups that it kept", "treat their hosts as stolen too"),
)
ADMIN_FOLDER: Final = SecretPlace(
    "any admin key there, and the owner's link beside it",
    "run kv cluster admin remove, and in a house kv user remove owner link, also for link2 and further ones",
)
RECOVERY_CODE: Final = SecretPlace("the recovery code", "replace all keys with kv cluster secure --renew")

_WORDS: Final = r"password|passwd|passphrase|secret|token|authorization|psk|(?:private|network|api|encryption)[_-]?key"
_NAME: Final = re.compile(rf"(?:{_WORDS})$", re.IGNORECASE)
_IN_TEXT: Final = re.compile(
    rf"""PRIVATE\ KEY----- | ://[^/\s@:]*:[^/\s@]+@ | (?:{_WORDS}) (?: =[^&\s] | "\s*:\s*(?:"[^"]|\[) )""",
    re.IGNORECASE | re.VERBOSE,
)
"""A PEM block, a password in a URL, a query's parameter, or a field of JSON text."""
_SIGN: Final = re.compile("[-:=]")
"""Each of those has one of these characters, which are far quicker to look for."""


def subtree_of(path: Path) -> Path | None:
    """Return the one of :data:`SUBTREES` that a path lies in."""
    return next(filter(path.is_below, SUBTREES), None) if path[:1] == ("@",) else None


def holds_secret(path: Path, value: Any) -> bool:
    """Return True if an entry holds a secret. `value` is in its JSON form."""
    return subtree_of(path) is not None or any(secrets_in(path, value))


def secrets_in(path: Path, value: Any) -> Iterator[Any]:
    """Yield the parts of a value that are secret by their name, their form, or their agent's schema."""
    if len(path) > 2 and path[0] == "agent" and isinstance(value, Mapping):
        yield from (value[key] for key in _secret_attributes(str(path[1])).intersection(value))
        for url in URL.findall(str(value)):
            yield from keys_in_url(url)
    yield from _secret_parts(str(path[-1]) if path else "", value)


def _secret_parts(name: str, value: Any) -> Iterator[Any]:
    if not value or not isinstance(value, (str, list, Mapping)):
        return
    if _NAME.search(name):
        yield value
    elif isinstance(value, str):
        if _SIGN.search(value) and _IN_TEXT.search(value):
            yield value
    elif isinstance(value, list):
        for item in value:
            yield from _secret_parts("", item)
    else:
        for key, item in value.items():
            yield from _secret_parts(str(key), item)


@lru_cache(maxsize=256)
def _secret_attributes(kind: str) -> frozenset[str]:
    """Return the attributes that the schema of a kind of agent marks with ``x-secret``."""
    return frozenset(secret_keys(agent_schema(kind)))
