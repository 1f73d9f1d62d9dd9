"""``kv util``: small helpers for scripts that need no node."""

from __future__ import annotations

import sys
from datetime import datetime, timedelta
from typing import TYPE_CHECKING, Any, Final

import anyio
import asyncclick as click

from kvnode.cli.arguments.idle_options import overridden_by
from kvnode.cli.command import KvGroup, Lazy, command
from kvnode.cli.console import Console
from kvnode.cli.errors import reported, usage
from kvnode.cli.inputs.lines import opened
from kvnode.cli.inputs.stdin import read_bytes
from kvnode.cli.output.render import is_terminal

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from kvnode.data.text.until import Fields

group: Final = KvGroup(
    "util",
    lazy={
        "until": Lazy("util:until", "Find the next matching time, such as 9:30 or a month's last Friday."),
        "convert": Lazy("util:convert", "Convert values between formats."),
    },
    help="Helpers for scripts. They work without a node.",
    examples=("kv util until 9:30 --sleep", "kv util convert --from yaml --to json config.yaml"),
)

FORMS: Final = ("json", "jsonl", "yaml", "msgpack", "cbor", "python")
MAX_INPUT_BYTES: Final = 256 << 20
_LONGEST_SLEEP_S: Final = 60.0
"""The clock is read again after this long, in case it was adjusted."""
_SECOND: Final = timedelta(seconds=1)
_DAY: Final = timedelta(days=1)
_ENDINGS: Final = {"yml": "yaml", "py": "python", "mp": "msgpack"}

# -- until ---------------------------------------------------------------------------------------------------


@command(
    "until",
    local=True,
    examples=(
        "kv util until 9:30",
        "kv util until -- -1 fri 18 h",
        "kv util until 29 d 2 mo --human",
        "kv util until sun --inverted --sleep",
    ),
)
@click.argument("when", nargs=-1, required=True)
@click.option("--inverted", "-i", is_flag=True, help="Print the next time that does not match.")
@click.option("--backwards", "-b", is_flag=True, help="Print the previous matching time instead of the next.")
@click.option("--human", "people", is_flag=True, help="Print the time remaining instead.")
@click.option("--sleep", is_flag=True, help="Wait until then instead of printing it.")
async def until(
    console: Console, when: Sequence[str], inverted: bool, backwards: bool, people: bool, sleep: bool
) -> None:
    """Print the next time that matches all of WHEN, in local time.

    WHEN is any of: a time (9:30), a date (2026-12-24, tomorrow), a weekday (fri), and numbers with a unit: s min h d wk
    mo yr. 2 fri is the second Friday of a month, -1 d its last day. If the present time matches, that is printed.
    """
    from kvnode.data.text.until import UntilError, parse

    overridden_by("--sleep", "--human")
    if sleep and backwards:
        raise usage("--sleep and --backwards cannot be combined")
    now = _local_now()
    with reported(UntilError):
        fields = parse(when, now.replace(tzinfo=None))
        found = next_time(fields, now, inverted=inverted, backwards=backwards)
    if sleep:
        await sleep_until(found)
        return
    left = time_left(found, now)
    out = console.output()
    data = {"time": found.isoformat(), "seconds": round(left.total_seconds(), 3)}
    out.one(data, lambda: span_text(left) if people else found.isoformat())


def next_time(fields: Fields, now: datetime, *, inverted: bool, backwards: bool) -> datetime:
    """Find the next time in the system's time zone.

    A time skipped by daylight saving is passed over; in a repeated hour, the upcoming occurrence is used.
    """
    from kvnode.data.text.until import until as search

    def wall(time: datetime) -> datetime:
        return time.astimezone().replace(tzinfo=None, fold=0)

    step = -_SECOND if backwards else _SECOND
    start, change = now, clock_change(now, -_DAY if backwards else _DAY)
    if change is not None:
        found = now + (search(fields, wall(now), inverted=inverted, backwards=backwards) - wall(now))
        if found > change if backwards else found < change:
            return found.astimezone()
        start = change
    local = wall(start)
    while True:
        local = search(fields, local, inverted=inverted, backwards=backwards)
        # In a repeated hour, prefer the nearer occurrence, even if `start` is inside that hour.
        for found in (start + (local - wall(start)), local.replace(fold=int(backwards)).astimezone()):
            if wall(found) == local:
                return found.astimezone()
        local += step


def clock_change(now: datetime, within: timedelta) -> datetime | None:
    """Return the first second after a daylight saving change within this span from `now`, if any.

    For a negative span, return the last second before the change.
    """
    here, there = now.replace(microsecond=0).astimezone(), (now.replace(microsecond=0) + within).astimezone()
    if here.utcoffset() == there.utcoffset():
        return None
    offset = here.utcoffset()
    while abs(there - here) > _SECOND:
        middle = (here + timedelta(seconds=(there - here) // _SECOND // 2)).astimezone()
        if middle.utcoffset() == offset:
            here = middle
        else:
            there = middle
    return there


def time_left(found: datetime, now: datetime) -> timedelta:
    """Return the time from `now` to the second `found`: zero during that second, negative after it."""
    left = found - now
    return timedelta(0) if -_SECOND < left < timedelta(0) else left


def _local_now() -> datetime:
    return datetime.now().astimezone()


async def sleep_until(found: datetime, clock: Callable[[], datetime] = _local_now) -> None:
    """Sleep until `clock` reaches `found`."""
    while (left := (found - clock()).total_seconds()) > 0:  # noqa: ASYNC110  # a clock has no event
        await anyio.sleep(min(left, _LONGEST_SLEEP_S))


def span_text(span: timedelta) -> str:
    """Format a duration in its two largest units. A negative duration is in the past."""
    seconds = round(abs(span.total_seconds()))
    parts = []
    for unit, size in (("d", 86400), ("h", 3600), ("min", 60), ("s", 1)):
        if count := seconds // size:
            parts.append(f"{count} {unit}")
        seconds %= size
    text = " ".join(parts[:2]) or "now"
    return f"{text} ago" if span < timedelta(0) and parts else text


# -- convert -------------------------------------------------------------------------------------------------


@command(
    "convert",
    local=True,
    examples=(
        "kv util convert --from yaml --to json config.yaml",
        "kv util convert state.msgpack --to jsonl --lengthen",
        "kv util convert table.py --to cbor",
    ),
)
@click.argument("file", default="-", type=click.Path(allow_dash=True))
@click.option("--from", "source", type=click.Choice(FORMS), help="Input format.")
@click.option("--to", "target", type=click.Choice(FORMS), default="json", help="Output format (default json).")
@click.option("--shorten", is_flag=True, help="Replace the prefix shared with the previous path by its depth.")
@click.option("--lengthen", is_flag=True, help="Reverse --shorten.")
async def convert(console: Console, file: str, source: str | None, target: str, shorten: bool, lengthen: bool) -> None:
    """Convert the values in FILE (default or -: standard input) to another format, on standard output.

    Input and output are streams of values. Formats are json, jsonl, yaml, msgpack (as kvnode stores values), cbor and
    python (literals only; no code is run). Without --from, the file extension decides.
    """
    from kvnode.data.text.convert import FORMS as forms
    from kvnode.data.text.convert import ConvertError, Lengthen, Shorten
    from kvnode.data.text.convert import convert as convert_values

    ending = file.rpartition(".")[2]
    source = source or _ENDINGS.get(ending, ending)
    if source not in FORMS:
        raise usage(f"{'standard input' if file == '-' else file}: unknown format; use --from {'|'.join(FORMS)}")
    if shorten and lengthen:
        raise usage("--shorten and --lengthen cannot be combined")
    if not forms[target].text and is_terminal(sys.stdout):
        raise usage(f"{target} is a binary format; redirect it to a file or a pipe")
    with opened(file) as (fd, name):
        data = await read_bytes(MAX_INPUT_BYTES, fd, name)
    change: Any = Shorten() if shorten else Lengthen() if lengthen else lambda value: value
    with reported(ConvertError, subject=name):
        done = convert_values(data, source, target, change)
    sys.stdout.flush()
    sys.stdout.buffer.write(done)
    sys.stdout.buffer.flush()
