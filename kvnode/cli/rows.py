"""Parameter types, arguments and options that several commands share."""

from __future__ import annotations

import math
import re
from collections.abc import Sequence
from datetime import datetime
from typing import TYPE_CHECKING, Any, Final

import asyncclick as click

from kvnode.codec.values import MAX_JSON_CHARS
from kvnode.core.path import Path, PathError, Pattern, typed
from kvnode.core.ticks import Dot, check_name, is_incarnation
from kvnode.data.text.times import age
from kvnode.data.text.value_text import ValueTextError, parse_text, parse_value

from .errors import usage
from .settings import settings_of
from .stdin import read_text

if TYPE_CHECKING:
    from asyncclick.shell_completion import CompletionItem

    from kvnode.client import Reading

if not TYPE_CHECKING:
    from kvnode.moved import names_of

    __getattr__ = names_of("kvnode.client.rows")  # re-exported for compatibility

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

        from .pathcomplete import complete_path

        return [CompletionItem(text) for text in complete_path(incomplete, settings_of(ctx).node)]


class PatternType(click.ParamType[Pattern]):
    """A path with wildcards."""

    name = "pattern"

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> Pattern:
        """Parse a pattern, or fail with the reason."""
        if isinstance(value, Pattern):
            return value
        try:
            return Pattern(typed(value))
        except PathError as exc:
            raise usage(f"{exc}; {PATH_FORM}, + for any element, # for any number of them") from None


class DotType(click.ParamType[Dot]):
    """The name of one change, as ``kv`` prints it: ``NODE~0123456789abcdef:7``."""

    name = "dot"

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> Dot:
        """Parse a dot."""
        if isinstance(value, Dot):
            return value
        inc, _, tick = str(value).rpartition(":")
        if not (is_incarnation(inc) and tick.isascii() and tick.isdigit()):
            self.fail(f"{value!r} is not a dot; a dot looks like NODE~0123456789abcdef:7", param, ctx)
        return Dot(inc, int(tick))


class AckType(click.ParamType[str]):
    """The ack level that a write must reach before the command exits."""

    name = "ack"

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> str:
        """Validate an ack level."""
        if not _ACK.fullmatch(value):
            self.fail(f"{value!r} is not one of memory, disk, peer:N, all", param, ctx)
        return str(value)


class NumberType(click.ParamType[float]):
    """A finite number. Integers are not converted to floats."""

    name = "number"

    def convert(self, value: Any, param: click.Parameter | None, ctx: click.Context | None) -> float:
        """Parse a number."""
        try:
            number = parse_value(str(value))
        except ValueTextError:
            number = None
        if type(number) is int or (type(number) is float and math.isfinite(number)):
            return number
        self.fail(f"{value!r} is not a number such as 3 or -0.5", param, ctx)


NUMBER: Final = NumberType()
PATH: Final = PathType()
PATTERN: Final = PatternType()
DOT: Final = DotType()
ACK: Final = AckType()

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
        try:
            check_name(name)
        except ValueError as error:
            raise usage(str(error)) from None


async def value_of(text: str, as_text: bool) -> Any:
    """Parse a value argument. ``-`` reads standard input; --string strips one trailing newline."""
    if text == "-":
        text = await read_text(MAX_JSON_CHARS)
        if as_text:
            text = text.removesuffix("\n").removesuffix("\r")
        elif not text.strip():  # an earlier command in the pipeline has probably failed
            raise usage("standard input is empty; write null as null, and empty text as '\"\"'")
    try:
        return parse_text(text) if as_text else parse_value(text)
    except ValueTextError as exc:
        raise usage(str(exc)) from None


def lease_text(reading: Reading, now: datetime) -> str:
    """Format a lease for display."""
    if reading.lease is None or reading.until is None:
        return "none"
    return f"{'ended' if reading.expired else 'ends'} {age(reading.until, now)}, held by {reading.lease.holder}"
