"""Warns of options that have no effect beside the others. The command still runs, so that scripts keep working."""

from __future__ import annotations

from typing import Final

import asyncclick as click
from asyncclick.core import ParameterSource

from kvnode.cli.errors import complain

_WARNED: Final = "kvnode.idle_options"


def no_effect(*flags: str, when: str) -> None:
    """Warn that these options have no effect. `when` completes the sentence, as in "on a serial line"."""
    _warn(flags, f"has no effect {when}")


def applies_only(*flags: str, when: str) -> None:
    """Warn that these options lack something. `when` completes the sentence, as in "with a COMMAND"."""
    _warn(flags, f"applies only {when}")


def _warn(flags: tuple[str, ...], problem: str) -> None:
    """Warn once of each of these options that is on the current command line."""
    ctx = click.get_current_context(silent=True)
    if ctx is None:
        return
    warned = ctx.meta.setdefault(_WARNED, set())
    for flag in flags:
        if is_given(flag) and flag not in warned:
            warned.add(flag)
            complain(f"warning: {flag} {problem}")


def only_with(needed: str, *flags: str) -> None:
    """Warn of these options unless the option `needed` is given too."""
    if not is_given(needed):
        applies_only(*flags, when=f"with {needed}")


def overridden_by(winner: str, *flags: str) -> None:
    """Warn of these options if the option `winner` is given too."""
    if is_given(winner):
        no_effect(*flags, when=f"with {winner}")


def is_given(flag: str) -> bool:
    """Return True if this option is on the current command line."""
    ctx = click.get_current_context(silent=True)
    if ctx is None:
        return False
    names = [param.name or "" for param in ctx.command.params if flag in param.opts]
    return any(ctx.get_parameter_source(name) is ParameterSource.COMMANDLINE for name in names)
