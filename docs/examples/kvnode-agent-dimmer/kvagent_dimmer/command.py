"""``kv dimmer``: commands that talk to the box directly."""

from __future__ import annotations

import anyio
import asyncclick as click

from kvagent_dimmer.bus import Box
from kvagents.framework.cli.console import AgentGroup, Unreachable, command, console_of
from kvagents.framework.errors import Failed


async def _list(ctx: click.Context, box: str) -> None:
    complete = anyio.Event()
    try:
        async with Box.at(box) as found:
            with found.hearing(8, lambda level: complete.set()), anyio.move_on_after(3):
                await complete.wait()
    except Failed as error:
        raise Unreachable(error.message) from None
    rows = [((str(lamp), f"{level} %"), {"lamp": lamp, "level": level}) for lamp, level in found.levels.items()]
    console_of(ctx).show(("LAMP", "LEVEL"), rows, empty="no lamps")


dimmer = AgentGroup(
    "dimmer",
    help="Lamps on a dimmer box.",
    examples=("kv dimmer list dimmer.lan:7000",),
    commands={
        "list": command(
            "list",
            _list,
            help="List the lamps of a box, and how bright they are.",
            examples=("kv dimmer list dimmer.lan:7000", "kv dimmer list dimmer.lan:7000 --format json"),
            params=(click.Argument(["box"], metavar="HOST:PORT"),),
        )
    },
)
