"""The interface that ``kv`` passes to the subcommands of agents.

A command is an entry point of the group ``kvnode.commands``. Its module imports nothing of ``kvnode.cli``::

    async def _read(ctx: click.Context, address: str, every: float | None) -> None:
        console = console_of(ctx)
        ...
        console.answer(value, f"{address} is {value}")

    knx = AgentGroup("knx", help=..., examples=..., commands={"read": command("read", _read, help=..., examples=...)})
"""

from __future__ import annotations

import os
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Iterator, Sequence
from contextlib import AbstractAsyncContextManager, AbstractContextManager, contextmanager
from pathlib import Path as FilePath
from typing import TYPE_CHECKING, Any, Final, Protocol

import asyncclick as click

from kvagents.framework.errors import Unreachable as Unreachable
from kvnode.client import Address, Client, parse_address
from kvnode.core.path import Path
from kvnode.data.times import parse_duration
from kvnode.data.value_text import parse_value

if TYPE_CHECKING:
    from kvagents.framework.kind import AgentKind

LOG_LEVELS: Final = ("debug", "info", "warning", "error")
LOG_LEVEL: Final = click.Option(
    ["--log-level"],
    type=click.Choice(LOG_LEVELS),
    default="info",
    help="Level of the log on standard error (default info).",
)


class ConsoleSession(Protocol):
    """A connection to a node."""

    @property
    def address(self) -> str:
        """The node's address."""
        ...

    @property
    def client(self) -> Client:
        """The client."""
        ...

    def limit(self, extra_s: float = 0.0) -> AbstractContextManager[None]:
        """Apply the command line's timeout to the block."""
        ...


Session = ConsoleSession  # its former name


class Progress(Protocol):
    """The progress of a long operation."""

    def show(self, text: str, done: int = 0) -> None:
        """Report that `done` of the total is complete, described by `text`. Can be called at any rate."""
        ...


class Console(Protocol):
    """The global options of ``kv``, and its ways to connect and to print."""

    node: str | None
    timeout_s: float
    format: str
    """``human`` or, for machines, ``json``, ``jsonl`` or ``yaml``."""
    endless: bool
    """Set by a command that runs until interrupted, so that Ctrl-C counts as a normal exit."""

    def session(self) -> AbstractAsyncContextManager[ConsoleSession]:
        """A connection to the node that the options name."""
        ...

    async def enrol(self, kind: str, name: str, folder: FilePath, *, operator: bool = False) -> str | None:
        """Give an agent a user and a key in `folder`. Returns the name for its grants; None without an admin key."""
        ...

    def entries(self, file: str) -> AsyncIterator[tuple[Path, Any]]:
        """Read the paths and values from a file in a format that ``kv load`` accepts."""
        ...

    def show(self, headings: Sequence[str], rows: Iterable[tuple[Sequence[str], Any]], *, empty: str = "") -> None:
        """Print rows as table cells or machine-readable values. `empty` replaces an empty table."""
        ...

    def answer(self, value: Any, text: str) -> None:
        """Print a single result: `text` in the human format, `value` in the others."""
        ...

    def record(self, value: Any, text: str) -> None:
        """Print the next result of an endless stream immediately. Ctrl-C then counts as a normal exit."""
        ...

    def progress(self, total: int | None = None) -> AbstractContextManager[Progress]:
        """Show progress on a terminal until the block ends."""
        ...


def console_of(ctx: click.Context) -> Console:
    """Return the console provided by ``kv``. Raises UsageError if the command runs outside ``kv``."""
    found: Console | None = ctx.find_root().obj
    if found is None:
        raise click.UsageError("this command runs within kv")
    return found


def load_kind(name: str) -> AgentKind[Any]:
    """Load an agent kind for a command. If libraries are missing, fail with a message that names them."""
    from kvagents.framework.running import registry

    try:
        return registry.load(name)
    except registry.RegistryError as error:
        raise click.ClickException(str(error)) from None


def nodes_of(ctx: click.Context, given: Sequence[str]) -> list[str]:
    """Return the nodes for a program that runs for good: its own ``--node``, the global one, or the default."""
    general = getattr(ctx.find_root().obj, "node", None)
    return list(given) or [general or os.environ.get("KV_NODE") or "127.0.0.1:27590"]


@contextmanager
def usage_errors(subject: str = "") -> Iterator[None]:
    """Turn a ValueError into a UsageError, whose message begins with the option or file `subject`."""
    try:
        yield
    except ValueError as error:
        raise click.UsageError(f"{subject}: {error}" if subject else str(error)) from None


def address_option(option: str, text: str, port: int | None) -> Address:
    """Parse the address given for `option`, with a default `port`. Raises UsageError."""
    with usage_errors(option):
        return parse_address(text, port)


class ParsedParam(click.ParamType[Any]):
    """The type of a parameter whose text `parse` converts, or refuses with a ValueError that gives the reason."""

    def __init__(self, name: str, parse: Callable[[str], Any]) -> None:
        self.name = name
        self._parse: Final = parse

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> Any:
        """Parse text. Anything else is a default, or has been converted already."""
        try:
            return self._parse(value) if isinstance(value, str) else value
        except ValueError as error:
            self.fail(str(error), param, ctx)


class PathParam(ParsedParam):
    """A path in its text form."""

    def __init__(self) -> None:
        super().__init__("path", Path.parse)


class DurationParam(ParsedParam):
    """A length of time, such as 30s, 5min, 2h or 7d, in seconds."""

    def __init__(self) -> None:
        super().__init__("duration", parse_duration)


class ValueParam(ParsedParam):
    """A value in the syntax of ``kv set``: JSON, a plain YAML scalar, or else a string."""

    def __init__(self) -> None:
        super().__init__("value", parse_value)


class AgentCommand(click.Command):
    """A command with examples at the end of its help."""

    def __init__(self, *args: Any, examples: Sequence[str], **kwargs: Any) -> None:
        super().__init__(*args, **kwargs)
        self.examples = tuple(examples)

    def format_epilog(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        """Print the examples, one per line."""
        with formatter.section("Examples"):
            for example in self.examples:
                formatter.write(f"{'':>{formatter.current_indent}}{example}\n")


class AgentGroup(AgentCommand, click.Group):
    """A group of commands with examples at the end of its help."""


def command(
    name: str,
    callback: Callable[..., Awaitable[Any]],
    *,
    help: str,
    examples: Sequence[str],
    params: Sequence[click.Parameter] = (),
) -> click.Command:
    """Build a command whose `callback` takes the context and parameters, and returns the exit code."""
    return AgentCommand(name, callback=click.pass_context(callback), params=[*params], help=help, examples=examples)
