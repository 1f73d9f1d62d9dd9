"""``kv wago``: explore WAGO controllers."""

from __future__ import annotations

import re
from collections.abc import AsyncGenerator
from contextlib import asynccontextmanager
from functools import partial
from typing import TYPE_CHECKING, Any, Final

import anyio
import asyncclick as click

from kvagents.framework import Failed
from kvagents.framework.cli.console import (
    AgentGroup,
    Console,
    DurationParam,
    ParsedParam,
    failures_as,
    parameters,
    usage_errors,
)
from kvagents.framework.cli.listing import Report, Rows, listing, watching
from kvagents.wago.protocol import PORT, Card, Channel, parse_host

if TYPE_CHECKING:
    from kvagents.wago.bus import ControllerLink

WATCH_SAMPLE_S: Final = 0.05


def _channel(text: str) -> Channel:
    """Parse CARD:CHANNEL. A dot or slash works in place of the colon."""
    match = re.fullmatch(r"([0-9]{1,3})[:./]([0-9]{1,3})", text)
    if match is None:
        raise ValueError(f"{text!r} is not a channel; write CARD:CHANNEL, such as 2:4")
    return Channel(int(match[1]), int(match[2]))


@asynccontextmanager
async def _connected(console: Console, host: str, poll_s: float | None = None) -> AsyncGenerator[ControllerLink]:
    from kvagents.framework import Lost
    from kvagents.wago.bus import connect

    with usage_errors():
        address = parse_host(host)
    with failures_as(click.ClickException, unreachable=(Lost,)):
        async with connect(str(address), poll_s=poll_s, timeout_s=console.timeout_s) as controller:
            yield controller


def _bits(row: dict[str, Any]) -> str:
    bits = "".join("?" if level is None else str(int(level)) for level in row["levels"])
    return " ".join(bits[start : start + 4] for start in range(0, len(bits), 4)) or "-"


def _card_row(card: Card) -> dict[str, Any]:
    about = {"card": card.number, "type": card.type, "model": card.model, "channels": card.channels}
    return {**about, "levels": list(card.levels)}


def _record(channel: Channel, level: bool) -> dict[str, Any]:
    return {"card": channel.card, "channel": channel.number, "value": level}


HOST: Final = click.Argument(["host"])
CHANNEL: Final = ParsedParam("channel", _channel)

wago: Final = AgentGroup(
    "wago",
    help=f"List, read, set and watch the channels of a WAGO controller. HOST may include a port (default {PORT}). "
    "CHANNEL is written CARD:CHANNEL, both counted from 1.",
    examples=("kv wago list wago.lan", "kv wago watch wago.lan", "kv wago write wago.lan 2:4 on --for 2s"),
)


@wago.subcommand("list", examples=("kv wago list wago.lan", "kv wago list wago.lan --format json"))
@parameters(HOST)
@listing(
    {"CARD": "card", "TYPE": "type", "MODEL": "model", "CHANNELS": "channels", "LEVELS": _bits},
    empty="the controller has no cards",
)
async def _list(console: Console, host: str) -> Rows:
    """List the cards and the levels of their channels, channel 1 first."""
    async with _connected(console, host) as controller:
        return [_card_row(card) for card in controller.cards.values()]


@wago.subcommand("read", examples=("kv wago read wago.lan 1:2 2:4",))
@parameters(HOST)
@click.argument("channel", type=CHANNEL, nargs=-1, required=True)
@listing(("CHANNEL", "VALUE"))
async def _read(console: Console, host: str, channel: tuple[Channel, ...]) -> Rows:
    """Read inputs or outputs."""
    async with _connected(console, host) as controller:
        levels = {each: await controller.read(each) for each in channel}
    return [((each, level), _record(each, level)) for each, level in levels.items()]


@wago.subcommand("write", examples=("kv wago write wago.lan 2:4 off", "kv wago write wago.lan 2:4 on --for 2s"))
@parameters(HOST)
@click.argument("channel", type=CHANNEL)
@click.argument("value", type=bool)
@click.option("--for", "hold", type=DurationParam(), help="Have the controller switch back after this time.")
async def _write(console: Console, host: str, channel: Channel, value: bool, hold: float | None) -> None:
    """Set an output. This stops any oneshot or pulse that is running on it."""
    from kvagents.framework.driving.obedience import read_until

    async with _connected(console, host) as controller:
        await controller.write(channel, value, *(() if hold is None else (hold,)))
        if hold is None and await read_until(value, lambda: controller.read(channel)) != value:
            raise Failed("read_back", f"{channel} did not switch: it still reads {str(not value).lower()}")
    duration = "" if hold is None else f" for {hold:g} s"
    console.answer({**_record(channel, value), "for": hold}, f"{channel} is {str(value).lower()}{duration}")


@wago.subcommand("watch", examples=("kv wago watch wago.lan", "kv wago watch wago.lan 1:2 --poll 20ms"))
@parameters(HOST)
@click.argument("channel", type=CHANNEL, nargs=-1)
@click.option("--poll", type=DurationParam(), help="Set the controller's sampling interval, for all clients.")
@watching
async def _watch(console: Console, report: Report, host: str, channel: tuple[Channel, ...], poll: float | None) -> None:
    """Print the levels of inputs, then every change, until Ctrl-C. Watches all inputs by default."""

    def changed(each: Channel, level: bool) -> None:
        report((each, level), _record(each, level))

    async with _connected(console, host, poll) as controller, anyio.create_task_group() as tasks:
        cards = [card for card in controller.cards.values() if card.direction == "input"]
        if not cards:
            raise Failed("no_channel", f"{controller.name} has no digital inputs")
        for each in channel or [Channel(card.number, n + 1) for card in cards for n in range(card.channels)]:
            tasks.start_soon(controller.levels, each, partial(changed, each))
        if poll is None:  # a controller that no agent has set up would miss a short press
            tasks.start_soon(controller.sample, WATCH_SAMPLE_S)
