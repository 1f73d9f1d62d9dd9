"""The names that users may have. Pure."""

from __future__ import annotations

import unicodedata
from typing import Final

from .statements import NODE

MAX_CHARACTERS: Final = 63
MAX_BYTES: Final = 160
"""The name of a login, which begins with its user's, must fit into a statement."""
_BETWEEN_WORDS: Final = " _-'\N{RIGHT SINGLE QUOTATION MARK}"


def tidy_user_name(typed: str) -> str:
    """Return a name in one form, whichever keyboard it was typed on."""
    return " ".join(unicodedata.normalize("NFC", typed).split())


def user_name(typed: str) -> str:
    """Return the name for a user, such as ``Tante Erna``. Raises ValueError."""
    name = tidy_user_name(typed)
    if "." in name:
        raise ValueError(f"{name!r}: the name must not contain a dot")
    if not name[:1].isalnum() or not all(map(_is_allowed, name)):
        raise ValueError(f"{name!r} is not a name: use letters, digits, spaces and '-', with a letter or digit first")
    if len(name) > MAX_CHARACTERS or len(name.encode()) > MAX_BYTES:
        raise ValueError(f"{name!r} is too long for a name")
    if name.startswith(f"{NODE} "):
        raise ValueError(f"{name!r} is how a node signs its writes; choose another name")
    return name


def _is_allowed(character: str) -> bool:
    is_mark = unicodedata.category(character).startswith("M")
    return character.isalnum() or is_mark or character in _BETWEEN_WORDS
