"""Mistakes in the files of a house, each with its file, line and key."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final, NamedTuple

from kvnode.cli.errors import CliError, Exit

MOST_SHOWN: Final = 50


class Where(NamedTuple):
    """A place in a file. `key` names the item and, within it, the attribute."""

    file: str
    line: int
    key: str = ""

    def says(self, message: str) -> str:
        """Return a message about this place."""
        return ": ".join(part for part in (self.file, f"line {self.line}", self.key, message) if part)


class Invalid(CliError):
    """The files have mistakes. Each is printed on a line of its own."""

    def __init__(self, lines: Sequence[str]) -> None:
        more = [f"and {len(lines) - MOST_SHOWN} more"] if len(lines) > MOST_SHOWN else []
        super().__init__(lines[0], Exit.USAGE, lines=[*lines[:MOST_SHOWN], *more])
