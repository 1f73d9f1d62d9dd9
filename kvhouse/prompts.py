"""Warns and asks the user before a change."""

from __future__ import annotations

import sys
from collections.abc import Sequence

from kvnode.cli.errors import CliError, Exit, complain, usage
from kvnode.data.system.prompts import confirm


def warn(warnings: Sequence[str]) -> None:
    """Print warnings."""
    for line in warnings:
        complain(f"warning: {line}")


def ask_first(question: str, *, yes: bool) -> None:
    """Raise CliError unless the user agrees."""
    if yes:
        return
    if not sys.stdin.isatty():
        raise usage("nothing was changed: there is no terminal to ask; add --yes")
    sys.stdout.flush()
    if not confirm(question):
        raise CliError("nothing was changed", Exit.NOT_FOUND)
