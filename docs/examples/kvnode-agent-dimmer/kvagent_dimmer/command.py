"""``kv dimmer``: commands that talk to the box directly."""

from __future__ import annotations

import anyio
import asyncclick as click

from kvagent_dimmer.bus import Box
from kvagents.framework.cli.console import AgentGroup, Console, Unreachable
from kvagents.framework.errors import Failed

dimmer = AgentGroup("dimmer", help="Lamps on a dimmer box.", examples=("kv dimmer list dimmer.lan:7000",))


@dimmer.subcommand("list", examples=("kv dimmer list dimmer.lan:7000", "kv dimmer list dimmer.lan:7000 --format json"))
@click.argument("box", metavar="HOST:PORT")
async def _list(console: Console, box: str) -> None:
    """List the lamps of a box, and how bright they are."""
    complete = anyio.Event()
    try:
        async with Box.at(box) as found:
            with found.hearing(8, lambda level: complete.set()), anyio.move_on_after(3):
                await complete.wait()
    except Failed as error:
        raise Unreachable(error.message) from None
    rows = [((str(lamp), f"{level} %"), {"lamp": lamp, "level": level}) for lamp, level in found.levels.items()]
    console.show(("LAMP", "LEVEL"), rows, empty="no lamps")
