"""``kv cal``: show calendars, and acknowledge their alarms.

Its help works without the extra, so :mod:`.actions` is imported late.
"""

from __future__ import annotations

from pathlib import Path as FilePath
from typing import Final

import asyncclick as click

from kvagents.framework.cli.console import AgentGroup, Days, DurationParam, command, lazily

_CALENDAR: Final = click.Argument(["name"], metavar="CALENDAR")

cal: Final = AgentGroup(
    "cal",
    help="Show calendars, and acknowledge their alarms.",
    examples=("kv cal list", "kv cal ack"),
    commands=[
        command(
            "scan",
            lazily("kvagents.cal.actions:scan", "cal"),
            help="List the calendars on a CalDAV server. Needs no node.",
            examples=("kv cal scan https://dav.lan/ --user me", "kv cal scan https://dav.lan/ --secrets secrets.yaml"),
            params=(
                click.Argument(["url"]),
                click.Option(["--user"], metavar="NAME", help="Log in as this user, and ask for the password."),
                click.Option(["--secrets"], type=FilePath, metavar="FILE", help="Take the password from this file."),
                click.Option(
                    ["--allow"], multiple=True, metavar="HOST", help="Also allow this host, if the server refers to it."
                ),
            ),
        ),
        command(
            "list",
            lazily("kvagents.cal.actions:agenda", "cal"),
            help="List the events of one calendar, or of all.",
            examples=("kv cal list --days 7", "kv cal list family --from 2027-01-01 --days 31"),
            params=(
                click.Argument(["name"], metavar="[CALENDAR]", required=False),
                click.Option(["--days"], type=Days(1, 366), default=7, metavar="N", help="Days to show."),
                click.Option(["--from", "start"], default="now", metavar="TIME", help="The start of the period."),
            ),
        ),
        command(
            "alarms",
            lazily("kvagents.cal.actions:alarms", "cal"),
            help="List the alarms that are open, or due within 24 hours.",
            examples=("kv cal alarms", "kv cal alarms --all"),
            params=(click.Option(["--all", "everything"], is_flag=True, help="Include finished and later alarms."),),
        ),
        command(
            "ack",
            lazily("kvagents.cal.actions:ack", "cal"),
            help="Acknowledge an alarm, given by its KEY or its event's name, or else all open alarms.",
            examples=("kv cal ack", "kv cal ack Pills --snooze 10min"),
            params=(
                click.Argument(["key"], required=False),
                click.Option(["--snooze"], type=DurationParam(), help="Start again at the first step after this time."),
                click.Option(["--author"], metavar="NAME", help="Who acknowledges it. The default is your user."),
            ),
        ),
        command(
            "add",
            lazily("kvagents.cal.actions:add", "cal"),
            help="Add an event. START is in the calendar's time zone; a date alone makes an all-day event.",
            examples=(
                "kv cal add family Dentist '2027-01-12 09:30' --for 1h --alarm 30min",
                "kv cal add family Pills 08:00 --repeat daily --alarm 0s",
                "kv cal add family Holiday tomorrow --for 14d",
            ),
            params=(
                _CALENDAR,
                click.Argument(["summary"]),
                click.Argument(["start"]),
                click.Option(["--for", "length_s"], type=DurationParam(), help="The duration (default: 1h or 1d)."),
                click.Option(
                    ["--alarm", "alarms_s"],
                    type=DurationParam(),
                    multiple=True,
                    help="Ring this long before the start.",
                ),
                click.Option(["--repeat"], metavar="RULE", help="hourly, daily, weekly, monthly, yearly, or an RRULE."),
            ),
        ),
        command(
            "remove",
            lazily("kvagents.cal.actions:remove", "cal"),
            help="Remove an event with all its repetitions, from the server too. EVENT is its name or UID.",
            examples=("kv cal remove family Dentist", "kv cal remove house.family Pills"),
            params=(_CALENDAR, click.Argument(["event"])),
        ),
        command(
            "import",
            lazily("kvagents.cal.actions:import_file", "cal"),
            help="Add the events of an iCalendar file, replacing those with the same UID. Exits 1 if it skips any.",
            examples=("kv cal import waste waste.ics", "kv cal import family export.ics --dry-run"),
            params=(
                _CALENDAR,
                click.Argument(["file"], type=FilePath),
                click.Option(["--dry-run"], is_flag=True, help="Check the file, and write nothing."),
            ),
        ),
    ],
)
