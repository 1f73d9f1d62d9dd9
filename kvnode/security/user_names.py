"""The names that users may have. Pure."""

from __future__ import annotations

import unicodedata
from typing import Final

from .statements import NODE

MAX_CHARACTERS: Final = 63
MAX_BYTES: Final = 160
"""The name of a login, which begins with its user's, must fit into a statement."""
MAX_TYPED: Final = 4 * MAX_CHARACTERS
_BETWEEN_WORDS: Final = " _-'\N{RIGHT SINGLE QUOTATION MARK}"


def tidy_user_name(typed: str) -> str:
    """Return a name in one form, whichever keyboard it was typed on."""
    return " ".join(unicodedata.normalize("NFC", typed).split())


def limited_name(typed: str) -> str:
    """Return the tidy form of a name. Raises ValueError if it is too long."""
    name = typed if len(typed) > MAX_TYPED else tidy_user_name(typed)  # a run of accents takes quadratic time
    if len(name) > MAX_CHARACTERS or len(name.encode(errors="replace")) > MAX_BYTES:
        limit = f"{MAX_CHARACTERS} characters and {MAX_BYTES} bytes"
        raise ValueError(f"{name[:20]!r}... is too long for a name, which has up to {limit}")
    return name


def user_name(typed: str) -> str:
    """Return the name for a user, such as ``Tante Erna``. Raises ValueError."""
    name = limited_name(typed)
    if "." in name:
        raise ValueError(f"{name!r}: the name must not contain a dot")
    if not name[:1].isalnum() or not all(map(_is_allowed, name)):
        raise ValueError(f"{name!r} is not a name: use letters, digits, spaces and '-', with a letter or digit first")
    if name.startswith(f"{NODE} "):
        raise ValueError(f"{name!r} is how a node signs its writes; choose another name")
    return name


def _is_allowed(character: str) -> bool:
    is_mark = unicodedata.category(character).startswith("M")
    return character.isalnum() or is_mark or character in _BETWEEN_WORDS
