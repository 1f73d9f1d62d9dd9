"""Defines the commands of ``kv``, built-in or not: global options anywhere, examples in the help, lazy loading.

A command's module is imported on demand, and heavy dependencies are imported inside the command. So ``kv get`` starts
without loading the code of ``kv demo``, and completion loads only option definitions.
"""

from __future__ import annotations

import re
from collections.abc import Awaitable, Callable, Mapping, Sequence
from importlib import import_module
from typing import TYPE_CHECKING, Any, Final, NamedTuple, TypeVar, overload

import asyncclick as click
from asyncclick.parser import _OptionParser, _ParsingState

from kvnode.cli.arguments.durations import Seconds

from .console import console_of
from .settings import DEFAULT_TIMEOUT_S, FORMATS, GlobalOptions, settings_of

if TYPE_CHECKING:
    from asyncclick.shell_completion import CompletionItem

COMMON: Final = ("node", "format", "timeout")
AFTER_DASHES: Final = "kvnode.after_dashes"
"""The key in ``ctx.meta`` of the arguments that follow ``--``."""
SHOW_ALL: Final = "kvnode.show_all"
"""The key in ``ctx.meta`` that makes the help of ``kv`` list all commands."""

Callback = Callable[..., Awaitable[Any]]
_C = TypeVar("_C", bound=Callback)


# -- global options ------------------------------------------------------------------------------------------


def adopted(found: click.Command) -> click.Command:
    """Add the global options to a plug-in command and its subcommands."""
    _add_common_options(found, hidden=False)
    found.no_args_is_help = False  # report a missing subcommand in one line, as built-in groups do
    for below in found.commands.values() if isinstance(found, click.Group) else ():
        adopted(below)
    return found


def _add_common_options(command: click.Command, *, hidden: bool) -> None:
    """Add the global options, unless the command has one of their names for an option of its own."""
    if not any(param.name in COMMON and isinstance(param, click.Option) for param in command.params):
        command.params = [*command.params, *common_options(hidden)]


def _store(field: str) -> Callable[[click.Context, click.Parameter, Any], None]:
    def store(ctx: click.Context, param: click.Parameter, value: Any) -> None:
        if value is not None and isinstance(ctx.find_root().obj, GlobalOptions):
            setattr(settings_of(ctx), field, value)
            settings_of(ctx).timeout_given |= field == "timeout_s"

    return store


def common_options(hidden: bool) -> list[click.Parameter]:
    """Create the global options for one command."""
    return [
        click.Option(
            ["--node", COMMON[0]],
            metavar="HOST:PORT|unix:PATH",
            help="Node to connect to. Default: KV_NODE, the only local socket, or 127.0.0.1:27590.",
            expose_value=False,
            callback=_store("node"),
            hidden=hidden,
        ),
        click.Option(
            ["--format", COMMON[1]],
            type=click.Choice(FORMATS),
            help="Output format (default human).",
            expose_value=False,
            callback=_store("format"),
            hidden=hidden,
        ),
        click.Option(
            ["--timeout", COMMON[2]],
            type=Seconds(min=0, min_open=True),
            metavar="DURATION",
            help=f"How long to wait for the node (default {DEFAULT_TIMEOUT_S:g}). If given, also for it to start.",
            expose_value=False,
            callback=_store("timeout_s"),
            hidden=hidden,
        ),
    ]


# -- commands ------------------------------------------------------------------------------------------------

_NUMBER: Final = re.compile(r"-[0-9.]")


class _Parser(_OptionParser):
    """A parser that treats ``-5`` and ``-.inf`` as values, since no option starts with a digit or a dot.

    Where a VALUE is expected, it accepts any text that is not an option and does not look like a misspelt one.
    """

    async def _process_opts(self, arg: str, state: _ParsingState) -> None:
        if _NUMBER.match(arg) or self._is_value(arg, state):
            state.largs.append(arg)
            return
        try:
            await super()._process_opts(arg, state)
        except click.UsageError as exc:
            exc.ctx = exc.ctx or self.ctx  # so that the error points to this command's help
            raise

    def _is_value(self, arg: str, state: _ParsingState) -> bool:
        if self.ctx is None:
            return False
        arguments = [param.name for param in self.ctx.command.params if isinstance(param, click.Argument)]
        if len(state.largs) >= len(arguments) or arguments[len(state.largs)] != "value":
            return False
        from difflib import get_close_matches

        name = arg.partition("=")[0]
        options = [*self._long_opt, *self._short_opt]
        is_misspelt = name.startswith("--") and get_close_matches(name[2:], [one.lstrip("-") for one in options])
        return name not in options and not is_misspelt


class KvCommand(click.Command):
    """A command with the global options and with examples in its help."""

    def __init__(self, *args: Any, examples: Sequence[str] = (), local: bool = False, **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        self.examples = tuple(examples)
        _add_common_options(self, hidden=local)

    async def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        """Parse, and note what follows ``--``."""
        ctx.meta[AFTER_DASHES] = tuple(args[args.index("--") + 1 :]) if "--" in args else ()
        return await super().parse_args(ctx, args)

    def make_parser(self, ctx: click.Context) -> _OptionParser:
        """Return a parser that accepts negative numbers."""
        parser = _Parser(ctx)
        for param in self.get_params(ctx):
            param.add_to_parser(parser, ctx)
        return parser

    def format_options(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        """List the command's options, then the global ones."""
        own: list[tuple[str, str]] = []
        common: list[tuple[str, str]] = []
        for param in self.get_params(ctx):
            record = param.get_help_record(ctx)
            if record is not None:
                (common if param.name in COMMON and not param.expose_value else own).append(record)
        for title, rows in (("Options", own), ("Global options", common)):
            if rows:
                with formatter.section(title):
                    formatter.write_dl(rows)

    def format_epilog(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        """Print the examples, one per line."""
        if self.examples:
            with formatter.section("Examples"):
                for example in self.examples:
                    formatter.write(f"{'':>{formatter.current_indent}}{example}\n")
        super().format_epilog(ctx, formatter)


class Lazy(NamedTuple):
    """Where a command is defined, as ``module:attribute`` in `package`. With its `help`, a listing needs no import."""

    where: str
    help: str = ""
    package: str = "kvnode.cli.commands"

    def load(self) -> click.Command:
        """Import the command."""
        module, _, attribute = self.where.partition(":")
        loaded: click.Command = getattr(import_module(f"{self.package}.{module}"), attribute)
        return loaded


class KvGroup(KvCommand, click.Group):
    """A group that imports its commands on demand."""

    def __init__(
        self, *args: Any, lazy: Mapping[str, Lazy] | None = None, examples: Sequence[str] = (), **kwargs: Any
    ) -> None:
        kwargs.setdefault("no_args_is_help", False)
        super().__init__(*args, examples=examples, **kwargs)
        self.lazy = dict(lazy or {})

    def subcommand(self, name: str, **details: Any) -> Callable[[Callback], KvCommand]:
        """Like the decorator :func:`command`, for a command of this group."""

        def decorate(callback: Callback) -> KvCommand:
            made: KvCommand = command(name, **details)(callback)
            self.add_command(made)
            return made

        return decorate

    def list_commands(self, ctx: click.Context) -> list[str]:
        """List the commands that the table describes in its order, most common first, and then the others by name."""
        described = [name for name, entry in self.lazy.items() if entry.help]
        return [*described, *sorted({*self.lazy, *self.commands}.difference(described))]

    def get_command(self, ctx: click.Context, cmd_name: str) -> click.Command | None:
        """Return the command, importing it if necessary."""
        if cmd_name in self.lazy and cmd_name not in self.commands:
            self.commands[cmd_name] = self.lazy[cmd_name].load()
        return super().get_command(ctx, cmd_name)

    async def resolve_command(
        self, ctx: click.Context, args: list[str]
    ) -> tuple[str | None, click.Command | None, list[str]]:
        """Resolve a name. Suggestions for a misspelt one include commands that are not imported yet."""
        try:
            return await super().resolve_command(ctx, args)
        except click.NoSuchCommand as exc:
            from kvnode.cli.arguments.elsewhere import NAMES

            if name := NAMES.get(f"{ctx.command_path} {exc.command_name}"):
                raise click.UsageError(f"no such command {exc.command_name!r}; use {name}", ctx) from None
            raise click.NoSuchCommand(exc.command_name, possibilities=self.list_commands(ctx), ctx=ctx) from None

    def shell_complete(self, ctx: click.Context, incomplete: str) -> list[CompletionItem[str]]:
        """Complete a command name without importing any command."""
        from asyncclick.shell_completion import CompletionItem

        own = [
            CompletionItem(name, help=entry.help) for name, entry in self.lazy.items() if name.startswith(incomplete)
        ]
        eager = [
            CompletionItem(name, help=command.get_short_help_str())
            for name, command in self.commands.items()
            if name not in self.lazy and name.startswith(incomplete)
        ]
        return [*own, *eager, *click.Command.shell_complete(self, ctx, incomplete)]

    def format_options(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        """List the commands, then the options."""
        for title, names in self._sections(ctx).items():
            with formatter.section(title):
                formatter.write_dl([(name, self._short_help(ctx, name)) for name in names])
        super().format_options(ctx, formatter)

    def _sections(self, ctx: click.Context) -> dict[str, list[str]]:
        names = self.list_commands(ctx)
        return {"Commands": names} if names else {}

    def _short_help(self, ctx: click.Context, name: str) -> str:
        if name in self.lazy and self.lazy[name].help:
            return self.lazy[name].help
        command = self.get_command(ctx, name)
        return command.get_short_help_str(limit=100) if command else ""


@overload
def command(
    name: str, *, help: str | None = None, examples: Sequence[str], local: bool = False, short_help: str | None = None
) -> Callable[[Callback], KvCommand]: ...
@overload
def command(
    name: str, callback: Callback, *, help: str, examples: Sequence[str], params: Sequence[click.Parameter] = ()
) -> KvCommand: ...
def command(
    name: str,
    callback: Callback | None = None,
    *,
    help: str | None = None,
    examples: Sequence[str],
    params: Sequence[click.Parameter] = (),
    **details: Any,
) -> KvCommand | Callable[[Callback], KvCommand]:
    """Decorate a coroutine function that takes the console and the parameters, and returns the exit code or None.

    Its docstring is the default `help`. `local` hides the node-related options. With a `callback`, the command is
    returned at once; that function takes click's context in place of the console.
    """
    if callback is not None:
        return KvCommand(name, callback=click.pass_context(callback), params=[*params], help=help, examples=examples)

    def decorate(function: Callback) -> KvCommand:
        async def run(**given: Any) -> Any:
            return await function(console_of(click.get_current_context()), **given)

        declared = list(reversed(getattr(function, "__click_params__", [])))
        text = help or function.__doc__
        return KvCommand(name, callback=run, params=declared, help=text, examples=examples, **details)

    return decorate


def parameters(*shared: click.Parameter) -> Callable[[_C], _C]:
    """Like ``click.option`` and ``click.argument``, for parameters that exist already."""

    def decorate(function: _C) -> _C:
        vars(function).setdefault("__click_params__", []).extend(reversed(shared))
        return function

    return decorate
