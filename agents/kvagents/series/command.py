"""``kv series``: query and plot recorded values."""

from __future__ import annotations

from datetime import datetime, tzinfo
from pathlib import Path as FilePath
from typing import Final
from zoneinfo import ZoneInfo, ZoneInfoNotFoundError

import asyncclick as click

from kvagents.framework.cli.console import AgentGroup, ParsedParam, PathParam, command, lazily
from kvagents.series.when import moment
from kvnode.data.text.typed_times import before

STATISTICS: Final = ("mean", "low", "high", "last", "gain", "rate", "share")
_SYNONYMS: Final = {"avg": "mean", "min": "low", "max": "high"}


def _statistics(text: str) -> tuple[str, ...]:
    words = (word.strip().lower() for word in text.split(","))
    names = tuple(dict.fromkeys(_SYNONYMS.get(word, word) for word in words))
    for name in names:
        if name not in STATISTICS:
            raise ValueError(f"{name!r} is unknown; choose from {', '.join(STATISTICS)}")
    return names


def _offset(text: str) -> str:
    """Validate a duration, which may be in calendar units."""
    try:
        before(datetime.now().astimezone(), text)
    except OverflowError as error:
        raise ValueError(str(error)) from None
    return text


def _zone(text: str) -> tzinfo:
    try:
        return ZoneInfo(text)
    except (ZoneInfoNotFoundError, ValueError, OSError):
        raise ValueError(f"{text!r} is not a time zone, such as UTC or Europe/Berlin") from None


def _time_as_text(text: str) -> str:
    """Validate a time whose zone is not known yet."""
    moment(text, datetime.now().astimezone())
    return text


def _since_and_until(kind: ParsedParam) -> tuple[click.Option, click.Option]:
    start = "Start: 7d, 2026-01-31, 12:30 (default: 1d)."
    return (
        click.Option(["--since"], type=kind, default="1d", metavar="TIME", help=start),
        click.Option(["--until"], type=kind, default="now", metavar="TIME", help="End (default: now)."),
    )


_TIME: Final = ParsedParam("time", lambda text: moment(text, datetime.now().astimezone()))
_SINCE, _UNTIL = _since_and_until(_TIME)
_PATHS: Final = click.Argument(["path"], nargs=-1, required=True, metavar="PATH...")
_EVER: Final = click.Option(
    ["--since"], type=_TIME, default="1970-01-01T00:00Z", metavar="TIME", help="Start (default: the beginning)."
)
_OFFSET: Final = click.Option(
    ["--offset"], type=ParsedParam("duration", _offset), help='Compare with this much earlier: 7d, "1 year".'
)
_AGENT: Final = click.Option(["--agent"], metavar="NAME", help="The series agent, if there are several.")
_BY: Final = click.Choice(("hour", "day", "week", "month", "year"))
_FILE: Final = click.Path(dir_okay=False, path_type=FilePath)
_FOLDER: Final = click.Path(file_okay=False, path_type=FilePath)

series = AgentGroup(
    "series",
    help="""Show the values that the series agent has recorded.

    PATH may be a pattern: + stands for one element, # for any number of them.""",
    examples=["kv series plot home.attic.temp", "kv series query home.meter --since 7d --by day"],
    commands=[
        command(
            "query",
            lazily("kvagents.series.commands.query:query"),
            help="""Show recorded points, or statistics by hour, day, week, month or year.

            The statistics are mean, low, high and last; gain and rate (gain per hour) for counters; and share, the
            fraction of the time that a boolean was true. In JSON and CSV, start is in UTC, and period is the local
            name of each row, such as 2026-12.""",
            examples=[
                "kv series query home.attic.temp --since 2h",
                "kv series query home.+.temp --since 7d --by day --as low,high",
                "kv series query home.meter --since 2026-01-01 --by month --format json",
            ],
            params=[
                _PATHS,
                *_since_and_until(ParsedParam("time", _time_as_text)),
                click.Option(["--by"], type=_BY, help="Aggregate, by the house's calendar."),
                click.Option(
                    ["--as", "as_"],
                    type=ParsedParam("statistics", _statistics),
                    metavar="LIST",
                    help="Comma-separated statistics (default: depends on the record type).",
                ),
                _OFFSET,
            ],
        ),
        command(
            "energy",
            lazily("kvagents.series.commands.energy:energy"),
            help="""Show the energy bill of a period: the grid, solar power, the battery and each consumer.

            The meters and prices are those of the tab Energy.""",
            examples=["kv series energy", "kv series energy 2026-12", "kv series energy 2026 --by month --format csv"],
            params=[
                click.Argument(["period"], default="month", required=False),
                click.Option(["--by"], type=_BY, help="Show each part of the period."),
                click.Option(
                    ["--site"], type=PathParam(), metavar="DEST", help="The energy manager, if there are several."
                ),
            ],
        ),
        command(
            "plot",
            lazily("kvagents.series.commands.draw:draw"),
            help="""Plot recorded values in the terminal, or to an image file.

            Values of one unit share a panel. Booleans are drawn as bars.""",
            examples=[
                "kv series plot home.attic.temp",
                "kv series plot home.+.temp home.heating --since 7d",
                "kv series plot home.grid --since 10min --follow",
                "kv series plot home.+.temp --file week.png --since 7d",
            ],
            params=[
                _PATHS,
                _SINCE,
                _UNTIL,
                click.Option(
                    ["--height"], type=click.IntRange(3, 100), default=12, metavar="ROWS", help="Rows per panel."
                ),
                click.Option(["--ascii"], is_flag=True, help="Use ASCII instead of Braille dots."),
                click.Option(["--follow"], is_flag=True, help="Keep redrawing until Ctrl-C."),
                click.Option(["--file"], type=_FILE, help="Write an .svg or .png file."),
                _OFFSET,
            ],
        ),
        command(
            "list",
            lazily("kvagents.series.commands.query:inventory"),
            help="List the series in the embedded database.",
            examples=["kv series list", "kv series list home.+.temp --format json"],
            params=[click.Argument(["path"], nargs=-1, metavar="[PATH]..."), _AGENT],
        ),
        command(
            "export",
            lazily("kvagents.series.commands.export:export"),
            help="Write points as CSV, JSON lines or InfluxDB line protocol.",
            examples=["kv series export home.meter --file meter.csv", "kv series export 'home.#' --since 7d --as line"],
            params=[
                _PATHS,
                _EVER,
                _UNTIL,
                click.Option(
                    ["--as", "as_"],
                    type=click.Choice(("csv", "jsonl", "line")),
                    help="The format (default: from the file name, or csv).",
                ),
                click.Option(["--file"], type=_FILE, help="Write here instead of to standard output."),
            ],
        ),
        command(
            "import",
            lazily("kvagents.series.commands.edit:import_"),
            help="""Add the points of FILE to the embedded database.

            FILE is CSV, JSON lines, line protocol or Home Assistant's database; - is standard input, and @.history is
            the node's own history. The whole file is checked first, and rows that cannot be read are listed and
            skipped. Importing it twice is harmless.""",
            examples=[
                "kv series import readings.csv --to home.meter",
                "kv series import home-assistant_v2.db --dry-run",
                "kv series import home-assistant_v2.db --map sensor.attic=home.attic.temp",
                "kv series import @.history --only 'home.#'",
            ],
            params=[
                click.Argument(["file"]),
                click.Option(
                    ["--to"], type=PathParam(), help="A prefix for the names, or the path for unnamed values."
                ),
                click.Option(["--only"], multiple=True, metavar="PATTERN", help="Import only these names; repeatable."),
                click.Option(["--map"], multiple=True, metavar="NAME=PATH", help="Like --only, under another path."),
                _EVER,
                click.Option(["--until"], type=_TIME, metavar="TIME", help="End (default: that of the file)."),
                click.Option(
                    ["--time-column"],
                    multiple=True,
                    metavar="COLUMN",
                    help="The column with the time (default: detected); twice for a date and a time of day.",
                ),
                click.Option(["--time-format"], metavar="FORMAT", help="As for strptime: '%d/%m/%Y %H:%M'."),
                click.Option(
                    ["--decimal"], type=click.Choice((".", ",")), help="The decimal mark (default: detected)."
                ),
                click.Option(
                    ["--zone"], type=ParsedParam("zone", _zone), help="The zone of times without one (default: local)."
                ),
                click.Option(
                    ["--label"], multiple=True, metavar="COLUMN", help="A column that names the series; repeatable."
                ),
                click.Option(["--keep-ties"], is_flag=True, help="Keep all values that share a path and a time."),
                click.Option(
                    ["--record"],
                    type=click.Choice(("gauge", "counter", "state", "amount")),
                    help="What the values are; an amount is the use in one period (default: detected).",
                ),
                click.Option(["--dry-run"], is_flag=True, help="Only show what the file holds."),
                _AGENT,
            ],
        ),
        command(
            "correct",
            lazily("kvagents.series.commands.rewrite:correct"),
            help="""Set what a counter gained in one hour. Days and months follow, and the readings stay as they are.

            To find the hour, use kv series query --by hour.""",
            examples=[
                "kv series correct home.meter --at '2026-01-31 12:00' --gain 0.4",
                "kv series correct home.meter --at '2026-01-31 12:00' --undo",
            ],
            params=[
                click.Argument(["path"], type=PathParam()),
                click.Option(["--at"], type=_TIME, required=True, metavar="TIME", help="A time in that hour."),
                click.Option(["--gain"], type=float, metavar="NUMBER", help="The right gain, in the series' unit."),
                click.Option(["--undo"], is_flag=True, help="Compute it from the readings again."),
                _AGENT,
            ],
        ),
        command(
            "rename",
            lazily("kvagents.series.commands.rewrite:rename"),
            help="Move the series at and below OLD to NEW, and merge them with what is recorded there.",
            examples=["kv series rename home.temp home.attic.temp", "kv series rename home.office home.nursery"],
            params=[click.Argument(["old"], type=PathParam()), click.Argument(["new"], type=PathParam()), _AGENT],
        ),
        command(
            "backup",
            lazily("kvagents.series.commands.rewrite:backup"),
            help="Copy the series in an agent's folder DATA to the new folder TARGET. The agent may keep running.",
            examples=["kv series backup ./series ./series-copy", "kv series backup ./series /mnt/backup/series"],
            params=[click.Argument(["data"], type=_FOLDER), click.Argument(["target"], type=_FOLDER)],
        ),
        command(
            "delete",
            lazily("kvagents.series.commands.edit:delete"),
            help="""Delete points from the embedded database, and recompute the statistics.

            Without --yes, it only shows what would be deleted.""",
            examples=["kv series delete home.attic.temp --above 80", "kv series delete home.test --since 2h --yes"],
            params=[
                _PATHS,
                _EVER,
                _UNTIL,
                click.Option(["--above"], type=float, metavar="NUMBER", help="Only values above this."),
                click.Option(
                    ["--below"], type=float, metavar="NUMBER", help="Only values below this, plus any --above."
                ),
                click.Option(["--yes"], is_flag=True, help="Really delete."),
                _AGENT,
            ],
        ),
    ],
)
