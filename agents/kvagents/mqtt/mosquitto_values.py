"""Reads the value of a setting in mosquitto.conf. Pure.

mosquitto has no rule for comments after a value. It ignores all that follows a number or a keyword, and ends a list of
addresses at a ``#``. Any other value, such as a file's name or a password, is the whole rest of the line.
"""

from __future__ import annotations

import re
from itertools import takewhile
from typing import Final

_BOOLEAN_SETTINGS: Final = frozenset(
    {
        "allow_anonymous", "allow_zero_length_clientid", "bridge_outgoing_retain", "bridge_tls_use_os_certs",
        "listener_allow_anonymous", "notifications", "per_listener_settings", "persistence", "require_certificate",
        "retain_available", "upgrade_outgoing_qos", "use_identity_as_username", "use_username_as_clientid",
    }
)  # fmt: skip
_KEYWORDS: Final = dict.fromkeys(_BOOLEAN_SETTINGS, ("true", "false")) | {
    "protocol": ("mqtt", "websockets", "http_api"),
    "socket_domain": ("ipv4", "ipv6"),
    "start_type": ("automatic", "lazy", "manual", "once"),
}
_DIGITS: Final = {"1": "true", "0": "false"}
_TOPIC_WITH_COMMENT: Final = re.compile(r'((?:"[^"]*"|\S+) +\S+(?: +\S+){0,3}?) +#.*')


def value_of(key: str, text: str) -> str:
    """Return the part of a line's `text` that mosquitto uses. Raises ValueError for a keyword that it refuses."""
    first, *rest = text.split()
    if key in _KEYWORDS:
        word = _DIGITS.get(first, first)
        if word not in _KEYWORDS[key]:
            raise ValueError(f"expected {' or '.join(_KEYWORDS[key])}, not {first!r}")
        return word
    if key in ("port", "connection"):
        return first
    if key in ("listener", "address", "addresses"):
        words = [first, *takewhile(lambda word: not word.startswith("#"), rest)]
        return " ".join(words[:2] if key == "listener" else words)
    if key == "topic" and (commented := _TOPIC_WITH_COMMENT.fullmatch(text)):
        return commented[1]
    return text
