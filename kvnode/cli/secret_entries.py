"""Recognises the entries that hold a secret, such as a private key or the address of a webhook. Pure.

Unlike the filters for logs, this must not suspect every ``pin`` or ``key``: an entry that it names is left out whole.
"""

from __future__ import annotations

import re
from collections.abc import Mapping
from functools import lru_cache
from typing import Any, Final

from kvnode.core.path import Path
from kvnode.data.schemas import read_schema
from kvnode.data.system.redact import secret_keys

_WORDS: Final = r"password|passwd|passphrase|secret|token|authorization|psk|(?:private|network|api|encryption)[_-]?key"
_NAME: Final = re.compile(rf"(?:{_WORDS})$", re.IGNORECASE)
_IN_TEXT: Final = re.compile(
    rf"""PRIVATE\ KEY----- | ://[^/\s@:]*:[^/\s@]+@ | (?:{_WORDS}) (?: =[^&\s] | "\s*:\s*(?:"[^"]|\[) )""",
    re.IGNORECASE | re.VERBOSE,
)
"""A PEM block, a password in a URL, a query's parameter, or a field of JSON text."""
_SIGN: Final = re.compile("[-:=]")
"""Each of those has one of these characters, which are far quicker to look for."""


def holds_secret(path: Path, value: Any) -> bool:
    """Return True if an entry holds a secret. `value` is in its JSON form."""
    is_configuration = len(path) > 2 and path[0] == "agent" and isinstance(value, Mapping)
    if is_configuration and not _secret_attributes(str(path[1])).isdisjoint(value):
        return True
    return _is_secret(str(path[-1]) if path else "", value)


def _is_secret(name: str, value: Any) -> bool:
    if not value or not isinstance(value, (str, list, Mapping)):
        return False
    if _NAME.search(name):
        return True
    if isinstance(value, str):
        return _SIGN.search(value) is not None and _IN_TEXT.search(value) is not None
    if isinstance(value, list):
        return any(_is_secret("", item) for item in value)
    return any(_is_secret(str(key), item) for key, item in value.items())


@lru_cache(maxsize=256)
def _secret_attributes(kind: str) -> frozenset[str]:
    """Return the attributes that the schema of a kind of agent marks with ``x-secret``."""
    if not kind.isidentifier():
        return frozenset()
    try:
        return frozenset(secret_keys(read_schema(f"agent-{kind}")))
    except OSError:
        return frozenset()
