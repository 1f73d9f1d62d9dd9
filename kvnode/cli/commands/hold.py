"""``kv hold``, ``kv release`` and ``kv holds``: take an output from the rules for a while."""

from __future__ import annotations

from datetime import UTC, datetime
from typing import TYPE_CHECKING, Final

import asyncclick as click

from kvnode.cli.arguments.durations import DURATION
from kvnode.cli.arguments.hints import warn_if_no_point
from kvnode.cli.arguments.rows import PATH, path_argument, string_option, value_of
from kvnode.cli.command import command
from kvnode.cli.console import Console
from kvnode.cli.entries.commanding import not_carried_out
from kvnode.cli.errors import Exit
from kvnode.cli.output.render import short_value
from kvnode.cli.output.table import print_rows
from kvnode.core.path import Path

if TYPE_CHECKING:
    from kvnode.client import Result

_MINUTE_S: Final = 60
_HOUR_MINUTES: Final = 60


@command("hold", examples=("kv hold home.bath.heater true --for 2h", "kv hold home.living.blind 0 --for 30min"))
@path_argument
@click.argument("value")
@string_option
@click.option("--for", "length_s", type=DURATION, required=True, metavar="TIME", help="How long: 30min, 2h, 7d.")
async def hold(console: Console, path: Path, value: str, as_text: bool, length_s: float) -> None:
    """Set the device behind PATH to VALUE, and keep rules and controllers from changing it for a while.

    The device's agent counts the time. Another person's command, a wall switch and kv release end the hold early, and a
    safety rule overrules it. The exit code is 1 unless the command was carried out.
    """
    from kvnode.client.points import fitted, load_commanded

    parsed = await value_of(value, as_text)
    async with console.session() as link:
        with link.limit():
            points, path = await load_commanded(link.client, path, parsed)
        parsed = fitted(points, path, parsed)
        result = await link.client.hold(path, parsed, length_s, timeout=link.timeout_s)
    _print(console, path, f"{path} = {short_value(parsed)} for {time_left(length_s)}", result)


@command("release", examples=("kv release home.bath.heater", "kv release home.terrace.awning --safety"))
@path_argument
@click.option("--safety", is_flag=True, help="Delete the safety holds instead.")
async def release(console: Console, path: Path, safety: bool) -> None:
    """Give PATH back to the rules, after kv hold, kv set or a wall switch.

    It also ends the manual mode of a controller; name the path that kv holds shows. --safety deletes the safety holds
    of a rule that is gone. A rule that still runs places its hold again.
    """
    async with console.session() as link:
        result = await link.client.release(path, safety=safety, timeout=link.timeout_s)
    _print(console, path, f"{path} released", result)


@command("holds", examples=("kv holds", "kv holds home.garden --format json"))
@click.argument("path", type=PATH, default=":")
async def holds(console: Console, path: Path) -> None:
    """List what is held at and below PATH: by safety rules, by people, and by controllers in manual mode."""
    async with console.client() as client:
        found = await client.holds(path)
    if not found:
        await warn_if_no_point(console, path)
    now, rows = datetime.now(UTC), []
    for one in found:
        cells = (str(one.path), one.level, short_value(one.value), one.who or "-", _left(one.until, now))
        rows.append((cells, one.row()))
    print_rows(console.output(), ("PATH", "LEVEL", "VALUE", "WHO", "LEFT"), rows, empty="nothing is held")


def _left(until: datetime | None, now: datetime) -> str:
    return "-" if until is None else time_left((until - now).total_seconds())


def time_left(seconds: float) -> str:
    """Return a length of time, to the minute if it is longer than one."""
    if seconds < _MINUTE_S:
        return f"{max(seconds, 0):.0f} s"
    hours, minutes = divmod(round(seconds / _MINUTE_S), _HOUR_MINUTES)
    return " ".join(f"{count} {unit}" for count, unit in ((hours, "h"), (minutes, "min")) if count)


def _print(console: Console, path: Path, asked: str, result: Result) -> None:
    out = console.output()
    if result.is_carried_out or not out.human:
        out.one({"path": str(path)} | result.row(), lambda: f"{asked}  ({result})")
    if not result.is_carried_out:
        raise not_carried_out(str(path), result, Exit.NOT_FOUND)
