"""Removes control characters from text that comes from outside, so that it cannot steer a terminal. Pure."""

from __future__ import annotations


def printable(text: str, replacement: str = "") -> str:
    """Replace every character that is not printable, including tabs and line breaks."""
    return "".join(char if char.isprintable() else replacement for char in text)


def one_line(text: str) -> str:
    """Join the printable words of `text` with single spaces."""
    return " ".join(printable(text, " ").split())
