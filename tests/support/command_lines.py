"""Command lines of ``kv`` that are parsed as far as the callback, which is not called."""

from __future__ import annotations

import shlex

import asyncclick as click

from kvnode.cli.main import root
from kvnode.cli.settings import GlobalOptions


async def parsed(args: list[str]) -> click.Context:
    """The context of the command that would run."""
    context = await root().make_context("kv", args, obj=GlobalOptions())
    while isinstance(context.command, click.Group):
        left = [*context._protected_args, *context.args]
        if not left and context.command.invoke_without_command:
            break
        name, command, rest = await context.command.resolve_command(context, left)
        assert command is not None
        context = await command.make_context(name, rest, parent=context)
    return context


async def parse_example(example: str) -> None:
    """An example of some help text, with pipes and redirections. Raises what ``kv`` would complain about."""
    lexer = shlex.shlex(example, posix=True, punctuation_chars="|>")
    lexer.whitespace_split = True
    parts: list[list[str]] = [[]]
    assert "kv" in example.split()
    for word in lexer:
        if word == "|":
            parts.append([])
        else:
            parts[-1].append(word)
    for part in parts:
        args = part[: part.index(">")] if ">" in part else part
        if args[0] == "kv":
            await parsed(args[1:])
