"""The interface that ``kv`` passes to the subcommands of agents.

A command is an entry point of the group ``kvnode.commands``. Its module imports nothing of ``kvnode.cli``::

    knx = AgentGroup("knx", help=..., examples=...)

    @knx.subcommand("read", examples=("kv knx read 1/2/3",))
    @click.argument("address")
    async def _read(console: Console, address: str) -> None:
        '''The help text.'''
        ...
        console.answer(value, f"{address} is {value}")
"""

from __future__ import annotations

import os
from collections.abc import Iterable, Iterator, Sequence
from contextlib import contextmanager
from importlib import import_module
from typing import TYPE_CHECKING, Any, Final

import asyncclick as click

from kvagents.framework.errors import Failed
from kvagents.framework.errors import Unreachable as Unreachable
from kvnode.cli.arguments.durations import Days as Days
from kvnode.cli.arguments.durations import Seconds as Seconds
from kvnode.cli.arguments.file_names import FOLDER as FOLDER
from kvnode.cli.arguments.file_names import check_file_name as check_file_name
from kvnode.cli.arguments.file_names import promised as promised
from kvnode.cli.arguments.hints import warn_if_no_point as warn_if_no_point
from kvnode.cli.arguments.idle_options import applies_only as applies_only
from kvnode.cli.arguments.idle_options import is_given as is_given
from kvnode.cli.arguments.idle_options import no_effect as no_effect
from kvnode.cli.arguments.idle_options import only_with as only_with
from kvnode.cli.arguments.idle_options import overridden_by as overridden_by
from kvnode.cli.arguments.parsed import ParsedParam as ParsedParam
from kvnode.cli.command import Callback, KvGroup
from kvnode.cli.command import Lazy as Lazy
from kvnode.cli.command import command as command
from kvnode.cli.command import parameters as parameters
from kvnode.cli.connecting import address
from kvnode.cli.connecting.session import WRITE_GRACE_S as WRITE_GRACE_S
from kvnode.cli.connecting.session import CommandSession, shuts_us_out, turns_us_away
from kvnode.cli.console import Columns as Columns
from kvnode.cli.console import Console as Console
from kvnode.cli.console import console_of as console_of
from kvnode.cli.errors import complain, unwrap
from kvnode.cli.halfway import halfway as halfway
from kvnode.cli.halfway import portion as portion
from kvnode.cli.halfway import step as step
from kvnode.client import Address, parse_address
from kvnode.core.path import Path
from kvnode.data.system.user_folders import sandbox
from kvnode.data.text.times import parse_duration
from kvnode.data.text.value_text import parse_value
from kvnode.data.text.wildcards import star_advice

if TYPE_CHECKING:
    from kvagents.framework.kind import AgentKind

AgentGroup = KvGroup
ConsoleSession = CommandSession

LOG_LEVELS: Final = ("debug", "info", "warning", "error")
LOG_LEVEL: Final = click.Option(
    ["--log-level"],
    type=click.Choice(LOG_LEVELS),
    default="info",
    help="Level of the log on standard error (default info).",
)


def load_kind(name: str) -> AgentKind[Any]:
    """Load an agent kind for a command. If libraries are missing, fail with a message that names them."""
    from kvagents.framework.running import registry

    try:
        return registry.load(name)
    except registry.RegistryError as error:
        raise click.ClickException(str(error)) from None


def lazily(where: str, kind: str | None = None) -> Callback:
    """Return a callback that imports ``MODULE:FUNCTION`` and passes it the console, so the help needs no library.

    The libraries of the agent `kind` are checked first.
    """

    async def run(ctx: click.Context, **given: Any) -> Any:
        if kind is not None:
            load_kind(kind)
        module, _, name = where.partition(":")
        return await getattr(import_module(module), name)(console_of(ctx), **given)

    return run


def warn(text: str) -> None:
    """Print a warning."""
    complain(f"warning: {text}")


def warn_of_stars(patterns: Iterable[str]) -> None:
    """Explain each ``*`` in these patterns."""
    for pattern in patterns:
        if advice := star_advice(pattern):
            warn(advice)


def nodes_of(ctx: click.Context, given: Sequence[str]) -> list[str]:
    """Return the nodes for a program that runs for good: its own ``--node``, the global one, or the default."""
    general = getattr(ctx.find_root().obj, "node", None)
    if not given and sandbox(os.environ) is not None:
        return [address.node_address(general)]
    return list(given) or [general or os.environ.get("KV_NODE") or address.DEFAULT_ADDRESS]


@contextmanager
def usage_errors(subject: str = "", *, sorts: tuple[type[Exception], ...] = (ValueError,)) -> Iterator[None]:
    """Turn these exceptions into a UsageError, whose message begins with the option or file `subject`."""
    try:
        yield
    except sorts as error:
        raise click.UsageError(f"{subject}: {error}" if subject else str(error)) from None


@contextmanager
def failures_as(sort: type[click.ClickException], *, unreachable: tuple[type[Failed], ...] = ()) -> Iterator[None]:
    """Turn a :class:`Failed`, also that of a task, into an error of the command, whose `sort` chooses the exit code.

    The failures listed as `unreachable` become :class:`Unreachable` instead.
    """
    try:
        yield
    except (Failed, ExceptionGroup) as error:
        failure = unwrap(error)
        if not isinstance(failure, Failed):
            raise
        raise (Unreachable if isinstance(failure, unreachable) else sort)(failure.message) from None


def address_option(option: str, text: str, port: int | None) -> Address:
    """Parse the address given for `option`, with a default `port`. Raises UsageError."""
    with usage_errors(option):
        return parse_address(text, port)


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


def is_node_busy(console: Console, error: BaseException) -> bool:
    """Return True if the selected node is running, and `error` has another cause than a lack of rights."""
    node = address.node_address(console.node)
    return turns_us_away(node, error) and not shuts_us_out(node, error)
