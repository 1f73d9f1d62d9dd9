"""Reduces text from outside to one line for a message, or to a name for a path. Pure.

Every name starts from composed text. macOS saves ``ü`` as ``u`` and an accent, which would split the word.
"""

from __future__ import annotations

import re
import unicodedata

from kvnode.core.path import typed
from kvnode.data.text.printable import printable


def one_line(text: str) -> str:
    """Join the printable words of `text` with single spaces."""
    return " ".join(printable(text, replacement=" ").split())


def underscored(text: str) -> str:
    """Join the letters and digits of `text` with single underscores. Stored paths depend on the exact result."""
    return re.sub(r"[\W_]+", "_", typed(text)).strip("_")


def snake_case(text: str, max_chars: int | None = None) -> str:
    """Put `text` in lower case, with underscores for other signs. Stored paths depend on the exact result."""
    lower_case = typed(text).lower()
    return re.sub(r"\W+", "_", lower_case[:max_chars])


def slug(text: str) -> str:
    """Turn a title into lower case words, joined by underscores. Stored paths depend on the exact result."""
    return underscored(unicodedata.normalize("NFKC", text).lower())
