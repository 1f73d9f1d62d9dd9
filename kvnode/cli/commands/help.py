"""``kv help``: the command form of ``--help``."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import asyncclick as click

from kvnode.cli.command import SHOW_ALL, command
from kvnode.cli.console import Console

if TYPE_CHECKING:
    from asyncclick.shell_completion import CompletionItem


class _CommandWord(click.ParamType[str]):
    """The name of a command, or of a subcommand of the preceding words."""

    name = "command"

    def shell_complete(self, ctx: click.Context, param: click.Parameter, incomplete: str) -> list[CompletionItem[str]]:
        """Complete as if ``help`` were absent, without loading plug-ins."""
        at = ctx.find_root()
        for word in ctx.params.get(param.name or "") or ():
            found = at.command.get_command(at, word) if isinstance(at.command, click.Group) else None
            if found is None:
                return []
            at = click.Context(found, info_name=word, parent=at, resilient_parsing=True)
        return at.command.shell_complete(at, incomplete) if isinstance(at.command, click.Group) else []


@command("help", local=True, examples=("kv help --all", "kv help get", "kv help node run"))
@click.argument("words", metavar="[COMMAND]...", nargs=-1, type=_CommandWord())
@click.option("--all", "everything", is_flag=True, help="List all commands, including those of agents and plug-ins.")
async def help_(console: Console, words: tuple[str, ...], everything: bool) -> Any:
    """Show help for COMMAND, or an overview. kv help node run is the same as kv node run --help."""
    at = click.get_current_context().find_root()
    if not words:
        at.meta[SHOW_ALL] = everything
        click.echo(at.get_help())
        return None
    for word in words[:-1]:
        at = click.Context(await _below(at, word), info_name=word, parent=at)
    last = await _below(at, words[-1])
    # A command that is a program of another package is run with --help.
    async with await last.make_context(words[-1], ["--help"], parent=at) as inner:
        return await last.invoke(inner)


async def _below(at: click.Context, word: str) -> click.Command:
    """Look up a subcommand. Raises UsageError if it does not exist or the parent is not a group."""
    if not isinstance(at.command, click.Group):
        raise click.UsageError(f"{at.command_path} has no subcommand {word!r}", at)
    _, found, _ = await at.command.resolve_command(at, [word])
    if found is None:
        raise click.NoSuchCommand(word, ctx=at)
    return found
