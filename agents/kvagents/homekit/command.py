"""``kv homekit``: add the house to Apple's Home app."""

import io
from typing import Final

import asyncclick as click

from kvagents.framework.cli.console import AgentGroup, Console, failures_as, load_kind, warn

homekit: Final = AgentGroup("homekit", help="Add the house to Apple's Home app.", examples=("kv homekit pair",))


@homekit.subcommand("pair", examples=("kv homekit pair", "kv homekit pair upstairs"))
@click.argument("name", default="house")
async def _pair(console: Console, name: str) -> None:
    """Print the QR code that adds the bridge NAME (default: house) to the Home app."""
    load_kind("homekit")
    import segno

    from kvagents.framework import ask

    with failures_as(click.ClickException):
        async with console.session() as session, ask(session.client, f"homekit/{name}", "setup", {}) as parts:
            setup = await anext(parts)
    code = io.StringIO()
    segno.make_qr(setup["link"], error="m").terminal(out=code, compact=True, border=2)
    for sentence in setup.get("left_out", ()):
        warn(f"left out until doors names it: {sentence}")
    console.answer(setup, f"{code.getvalue()}scan this under Add Accessory in the Home app, or type {setup['code']}")
