"""``kv heat``: show, explain and adjust the heating.

The implementation in ``live`` is imported on demand.
"""

from __future__ import annotations

from typing import Final

import asyncclick as click

from kvagents.energy.heat import MODES
from kvagents.framework.cli.console import AgentGroup, DurationParam, command, lazily

NAME: Final = click.Argument(["name"])
heat: Final = AgentGroup(
    "heat",
    help="Show, explain and adjust the heating.",
    examples=("kv heat why home", "kv heat set home away --for 3d"),
    commands=(
        command(
            "status",
            lazily("kvagents.energy.heat.live:status"),
            help="Show the state and temperatures of each part of the plant NAME. Exits with 1 if there is a problem.",
            examples=("kv heat status home",),
            params=(NAME,),
        ),
        command(
            "why",
            lazily("kvagents.energy.heat.live:why"),
            help="Show what the plant NAME is doing, and why each part is on or off.",
            examples=("kv heat why home",),
            params=(NAME,),
        ),
        command(
            "set",
            lazily("kvagents.energy.heat.live:set_"),
            help="Set the MODE: auto (the weekly times), day, night, away or off. Frost protection is always on.",
            examples=("kv heat set home away --for 3d", "kv heat set home auto"),
            params=(
                NAME,
                click.Argument(["mode"], type=click.Choice(MODES, case_sensitive=False), metavar="MODE"),
                click.Option(
                    ["--for", "length_s"], type=DurationParam(), help="Return to auto after this time. Default: never."
                ),
            ),
        ),
        command(
            "test",
            lazily("kvagents.energy.heat.live:test"),
            help="Start SOURCE and report each stage. Its minimum rest and run times and the safety guard still "
            "apply. Exits with 1 if it does not start.",
            examples=("kv heat test home pellet",),
            params=(NAME, click.Argument(["source"])),
        ),
    ),
)
