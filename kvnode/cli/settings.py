"""The global options of all commands."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any, Final

import asyncclick as click

if TYPE_CHECKING:
    from kvnode.core.path import Path

FORMATS: Final = ("human", "json", "jsonl", "yaml", "csv")
DEFAULT_TIMEOUT_S: Final = 5.0


class GlobalOptions:
    """The global options. The last occurrence of each wins, wherever it appears.

    `endless` is set by commands that run until interrupted, for which Ctrl-C is a normal exit. `configured` has the
    entries of agents that the command has written.
    """

    __slots__ = ("configured", "endless", "format", "last_survey", "node", "timeout_given", "timeout_s")

    def __init__(self) -> None:
        self.node: str | None = None
        self.format = "human"
        self.timeout_s = DEFAULT_TIMEOUT_S
        self.timeout_given = False
        self.endless = False
        self.configured: set[Path] = set()
        self.last_survey: Any = None
        """The command's plan of all agents, if it has made one. The follow-up of `configured` starts from it."""


def settings_of(ctx: click.Context) -> GlobalOptions:
    """Return the current global options."""
    found: GlobalOptions = ctx.find_root().obj
    return found
