"""Parameter types, arguments and options that several commands share."""

from __future__ import annotations

import math
import re
from collections.abc import Sequence
from contextlib import suppress
from datetime import datetime
from typing import TYPE_CHECKING, Any, Final

import asyncclick as click

from kvnode.cli.arguments.parsed import ParsedParam
from kvnode.cli.errors import complain, reported, usage
from kvnode.cli.settings import settings_of
from kvnode.codec.values import MAX_JSON_CHARS
from kvnode.core.path import Path, PathError, Pattern, typed
from kvnode.core.ticks import Dot, check_name, is_incarnation
from kvnode.data.text.scalars import unpadded
from kvnode.data.text.times import age
from kvnode.data.text.value_text import ValueTextError, parse_text, parse_value
from kvnode.data.text.wildcards import star_advice

if TYPE_CHECKING:
    from asyncclick.shell_completion import CompletionItem

    from kvnode.client import Reading


_ACK: Final = re.compile(r"memory|disk|all|peer:[1-9][0-9]{0,3}")


PATH_FORM: Final = "a path is written as in home.attic.temp"
"""A hint for errors, since the commands' help does not explain the syntax of paths."""

# -- arguments -----------------------------------------------------------------------------------------------


class PathType(click.ParamType[Path]):
    """A path in its text form."""

    name = "path"

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> Path:
        """Parse a path, or fail with the reason."""
        if isinstance(value, Path):
            return value
        try:
            return Path.parse(typed(value))
        except PathError as exc:
            raise usage(f"{exc}; {PATH_FORM}") from None

    def shell_complete(self, ctx: click.Context, param: click.Parameter, incomplete: str) -> list[CompletionItem[str]]:
        """Complete from the paths on the node."""
        from asyncclick.shell_completion import CompletionItem

        from kvnode.cli.arguments.pathcomplete import complete_path

        return [CompletionItem(text) for text in complete_path(incomplete, settings_of(ctx).node)]


class PatternType(click.ParamType[Pattern]):
    """A path with wildcards."""

    name = "pattern"

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> Pattern:
        """Parse a pattern, or fail with the reason."""
        if isinstance(value, Pattern):
            return value
        is_completing = ctx is not None and ctx.resilient_parsing
        if not is_completing and (advice := star_advice(value)):
            complain(f"warning: {advice}")
        try:
            return Pattern(typed(value))
        except PathError as exc:
            raise usage(f"{exc}; {PATH_FORM}, + for any element, # for any number of them") from None


def parse_dot(text: str) -> Dot:
    """Parse the name of one change, as ``kv`` prints it. Raises ValueError."""
    inc, _, tick = text.rpartition(":")
    if not (is_incarnation(inc) and tick.isascii() and tick.isdigit()):
        raise ValueError(f"{text!r} is not a dot; a dot looks like NODE~0123456789abcdef:7")
    return Dot(inc, int(tick))


def _ack_level(text: str) -> str:
    if not _ACK.fullmatch(text):
        raise ValueError(f"{text!r} is not one of memory, disk, peer:N, all")
    return text


def _number(text: str) -> float:
    """Parse a finite number. Integers are not converted to floats."""
    with suppress(ValueTextError):
        number = unpadded(parse_value(text))
        if type(number) is int or (type(number) is float and math.isfinite(number)):
            return number
    raise ValueError(f"{text!r} is not a number such as 3 or -0.5")


NUMBER: Final = ParsedParam("number", _number)
PATH: Final = PathType()
PATTERN: Final = PatternType()
DOT: Final = ParsedParam("dot", parse_dot)
ACK: Final = ParsedParam("ack", _ack_level)

path_argument: Final = click.argument("path", type=PATH)
below_argument: Final = click.argument("path", type=PATH, default=":")
pattern_option: Final = click.option(
    "--pattern", type=PATTERN, metavar="PATTERN", help="Only paths that match: + is one level, # any number."
)
depth_option: Final = click.option(
    "--depth", type=click.IntRange(min=0), metavar="N", help="Only values up to N levels below the path."
)
keys_option: Final = click.option("--keys", is_flag=True, help="List paths only, without values.")
string_option: Final = click.option("--string", "as_text", is_flag=True, help="Treat the value as text.")
ack_option: Final = click.option(
    "--ack",
    type=ACK,
    default="disk",
    show_default=True,
    metavar="LEVEL",
    help="Acknowledgement to wait for: memory, disk, peer:N or all.",
)


def check_names(names: Sequence[str]) -> None:
    """Raise a usage error unless all of these are valid node names."""
    for name in names:
        with reported(ValueError):
            check_name(name)


def checked_user_name(typed: str) -> str:
    """Return the name for a user, or raise a usage error."""
    from kvnode.security.user_names import user_name

    with reported(ValueError):
        return user_name(typed)


def checked_group_name(typed: str) -> str:
    """Return the name for a group, which may have any characters, or raise a usage error."""
    from kvnode.security.user_names import limited_name

    with reported(ValueError):
        return limited_name(typed)


async def value_of(text: str, as_text: bool) -> Any:
    """Parse a value argument. ``-`` reads standard input; --string strips one trailing newline."""
    if text == "-":
        from kvnode.cli.inputs.stdin import read_text

        text = await read_text(MAX_JSON_CHARS)
        if as_text:
            text = text.removesuffix("\n").removesuffix("\r")
        elif not text.strip():  # an earlier command in the pipeline has probably failed
            raise usage("standard input is empty; write null as null, and empty text as '\"\"'")
    with reported(ValueTextError):
        return parse_text(text) if as_text else parse_value(text)


def lease_text(reading: Reading, now: datetime) -> str:
    """Format a lease for display."""
    if reading.lease is None or reading.until is None:
        return "none"
    return f"{'ended' if reading.expired else 'ends'} {age(reading.until, now)}, held by {reading.lease.holder}"
