"""``kv ems``: explain, plan and simulate the energy management.

The implementations in ``live`` and ``offline`` are imported on demand.
"""

from __future__ import annotations

from typing import Final

import asyncclick as click

from kvagents.energy.words import CAR_MODES, MODES, REPORTS, TARIFFS
from kvagents.framework.cli.console import AgentGroup, Days, DurationParam, command, lazily

NAME: Final = click.Argument(["name"])
TARIFF: Final = click.Option(
    ["--tariff"], type=click.Choice(TARIFFS), default="hourly", show_default=True, help="Prices of the simulated home."
)
COMMANDS: Final = (
    command(
        "why",
        lazily("kvagents.energy.ems.live:why"),
        help="Show the last decision of the ems NAME, rule by rule.",
        examples=("kv ems why home",),
        params=(NAME,),
    ),
    command(
        "plan",
        lazily("kvagents.energy.ems.live:plan"),
        help="Show the plan for the next two days. Exits with 1 if it has expired.",
        examples=("kv ems plan home",),
        params=(NAME,),
    ),
    command(
        "mode",
        lazily("kvagents.energy.ems.live:mode"),
        help="Show the mode, or override the plan for a while: self (self-consumption), charge, hold, sell, or off "
        "(release all devices). auto ends the override. All limits still apply.",
        examples=("kv ems mode home charge --for 2h", "kv ems mode home auto"),
        params=(
            NAME,
            click.Argument(["mode"], type=click.Choice(MODES, case_sensitive=False), required=False, metavar="[MODE]"),
            click.Option(
                ["--for", "length_s"],
                type=DurationParam(),
                default="1h",
                show_default=True,
                help="How long the mode lasts.",
            ),
        ),
    ),
    command(
        "report",
        lazily("kvagents.energy.ems.live:report"),
        help="Show energy, cost and solar share by month or day, the charging sessions, or the episodes of dimming.",
        examples=("kv ems report home", "kv ems report home sessions --period 2026-04 --csv"),
        params=(
            NAME,
            click.Argument(
                ["table"], type=click.Choice(REPORTS, case_sensitive=False), default="months", required=False
            ),
            click.Option(["--period"], metavar="DATE", default="", help="Only this year, month or day, as in 2026-04."),
            click.Option(["--csv", "as_csv"], is_flag=True, help="Print CSV."),
        ),
    ),
    command(
        "simulate",
        lazily("kvagents.energy.ems.offline:simulate"),
        help="Run the controller and planner on a simulated home. Needs no node. Exits with 1 if a limit is exceeded.",
        examples=(
            "kv ems simulate --days 30 --fault home.grid.power=frozen@2d+10min",
            "kv ems simulate --seed 6 --car pv",
        ),
        params=(
            click.Option(["--days"], type=Days(1, 366), default=7, show_default=True, help="Days to simulate."),
            click.Option(
                ["--seed"],
                type=int,
                default=1,
                show_default=True,
                help="Seed for weather and consumption; 1 is January.",
            ),
            TARIFF,
            click.Option(["--car"], type=click.Choice(CAR_MODES), help="Add a car that charges in this mode."),
            click.Option(
                ["--car-phases"], type=click.IntRange(1, 3), default=3, show_default=True, help="Phases that it uses."
            ),
            click.Option(
                ["--fault", "faults"],
                metavar="PATH=KIND@START+LENGTH",
                multiple=True,
                help="Inject a sensor fault. KIND is frozen, stuck, dropped, inverted, nan or a number.",
            ),
            click.Option(["--no-plan"], is_flag=True, help="Self-consumption only; needs no solver."),
        ),
    ),
    command(
        "backtest",
        lazily("kvagents.energy.ems.offline:backtest"),
        help="Compare what strategies would have cost on the recorded days of the ems NAME, or on a simulated month.",
        examples=("kv ems backtest home --since 30d", "kv ems backtest --seed 4 --tariff spot"),
        params=(
            click.Argument(["name"], required=False),
            click.Option(
                ["--since", "length_s"],
                type=DurationParam(),
                default="30d",
                show_default=True,
                help="Length of the period, from 1d to 366d.",
            ),
            click.Option(["--seed"], type=int, help="Use the simulated home; 1 is January."),
            TARIFF,
        ),
    ),
)
ems: Final = AgentGroup(
    "ems",
    help="Inspect, override and simulate energy management.",
    examples=("kv ems why home", "kv ems plan home", "kv ems simulate"),
    commands=COMMANDS,
)
