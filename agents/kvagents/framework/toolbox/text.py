"""Reduces text from outside to one line for a message, or to a name for a path. Pure."""

from __future__ import annotations

import re
import unicodedata

from kvnode.data.text.printable import printable


def one_line(text: str) -> str:
    """Join the printable words of `text` with single spaces."""
    return " ".join(printable(text, replacement=" ").split())


def underscored(text: str) -> str:
    """Join the letters and digits of `text` with single underscores. Stored paths depend on the exact result."""
    return re.sub(r"[\W_]+", "_", text).strip("_")


def slug(text: str) -> str:
    """Turn a title into lower case words, joined by underscores. Stored paths depend on the exact result."""
    return underscored(unicodedata.normalize("NFKC", text).lower())
