"""``kv notify``: send notifications."""

from __future__ import annotations

from datetime import UTC, datetime
from typing import Final

import asyncclick as click

from kvagents.framework import AttributeProblem, Failed, ask
from kvagents.framework.cli.console import (
    AgentGroup,
    Console,
    PathParam,
    Unreachable,
    usage_errors,
    warn,
)
from kvagents.framework.cli.listing import Rows, listing
from kvagents.framework.cli.named_entries import find_named, maps_below, nearest, open_errors
from kvagents.framework.tree.reads import values_below
from kvagents.notify.message import STATES
from kvnode.client import Client
from kvnode.core.path import Path
from kvnode.data.text.times import age
from kvnode.model.channels import DEFAULT_EVENTS, METHODS, PRIORITIES, channels_in
from kvnode.model.sources import STATUS, state_of
from kvnode.service.installation import how_to_run

CHANNELS: Final = Path(("agent", "notify"))
TEST_S: Final = 40.0
"""A little longer than the agent waits for a server."""

notify: Final = AgentGroup(
    "notify",
    help="Send notifications, and check the channels that deliver them.",
    examples=("kv notify test phone", "kv notify send 'Dinner is ready'"),
)


async def _channels(client: Client) -> dict[Path, str]:
    """The method of each channel."""
    return {
        name: key for name, entry in (await maps_below(client, CHANNELS)).items() for key in METHODS if key in entry
    }


async def _running(client: Client) -> set[object]:
    statuses = await maps_below(client, STATUS / ("notify",))
    return {name[0] for name, status in statuses.items() if state_of(status, datetime.now(UTC)) == "running"}


@notify.subcommand("list", examples=("kv notify list",))
@listing(
    ("CHANNEL", "METHOD", "SENT", "WAITING", "DROPPED", "LAST", "PROBLEM"),
    empty="no channels yet; add one below agent.notify.NAME",
)
async def _list(console: Console) -> Rows:
    """List the channels, with their counts and problems."""
    async with console.client() as client:
        channels, running = await _channels(client), await _running(client)
        states, errors = await maps_below(client, STATES), await open_errors(client, "notify")
    rows = []
    for name, method in channels.items():
        state = states.get(name, {})
        problem = nearest(errors, name) if name[0] in running else "the agent is not running"
        counts = {
            "sent": state.get("sent", 0),
            "waiting": len(state.get("queue", ())) + len(state.get("deferred", ())),
            "dropped": state.get("dropped", 0),
        }
        last = state.get("last")
        ago = age(last["time"], datetime.now(UTC)) if last else "-"
        value = {"channel": str(name), "method": method, **counts, "last": last, "problem": problem}
        rows.append(((name, method, *counts.values(), ago, problem), value))
    return rows


@notify.subcommand("send", examples=("kv notify send 'Water in the cellar' --title Alarm --priority urgent",))
@click.argument("text", nargs=-1, required=True)
@click.option("--title", default="", help="The title, or the subject of a mail.")
@click.option(
    "--priority", type=click.Choice(PRIORITIES), default="default", help="Urgent messages ignore quiet hours."
)
@click.option("--path", type=PathParam(), default=str(DEFAULT_EVENTS), show_default=True, help="The path of the event.")
@click.option("--action", metavar="TEXT", multiple=True, help="Add a button. The answer is an event at PATH.answer.")
async def _send(
    console: Console, text: tuple[str, ...], title: str, priority: str, path: Path, action: tuple[str, ...]
) -> None:
    """Send a message as an event, like a rule does. It does not wait for delivery."""
    message: dict[str, object] = {"message": " ".join(text), "title": title, "priority": priority}
    if action:
        from kvagents.framework.toolbox.inbox import read_buttons

        with usage_errors("--action"):
            message["actions"] = [button.action for button in read_buttons(list(action))]
    async with console.client() as client:
        await client.send(path, message)
        if not await _running(client):
            click.echo("warning: no running notify agent is visible, so the message may be late or lost", err=True)
        channels = channels_in(await values_below(client, CHANNELS))
        if channels and not any(channel.takes(path) for channel in channels):
            warn(f"no channel has {path} among its events, so nobody is notified")
    console.answer({"path": str(path)}, f"sent to {path}")


@notify.subcommand("test", examples=("kv notify test phone", "kv notify test house.mail"))
@click.argument("channel")
async def _test(console: Console, channel: str) -> None:
    """Have the agent send a test message through CHANNEL now, and show whether the server accepted it."""
    async with console.session() as session:
        with session.limit():
            name = find_named(await _channels(session.client), channel, "channel")
            if name[0] not in await _running(session.client):
                raise Unreachable(f"the agent is not running; start it with: {how_to_run('notify', name[0])}")
            if name not in await maps_below(session.client, STATES):
                raise Unreachable(
                    nearest(await open_errors(session.client, "notify"), name) or f"{name} has not started"
                )
        try:
            async with ask(session.client, f"notify/{name[0]}", f"test {name}", {}, timeout_s=TEST_S) as parts:
                await anext(parts)
        except Failed as error:
            raise Unreachable(
                f"{name} is disabled or misconfigured" if error.code == "unknown_call" else error.message
            ) from None
    console.answer({"channel": str(name), "accepted": True}, f"{name}: the server accepted the message")


@notify.subcommand("alive", examples=("kv notify alive phone 09:00", "kv notify alive phone off"))
@click.argument("channel")
@click.argument("time")
async def _alive(console: Console, channel: str, time: str) -> None:
    """Have CHANNEL send a sign of life every day at TIME, so that you notice if the house goes silent."""
    from kvagents.notify.config import read_alive

    value = time.lower() != "off" and time
    try:
        read_alive(value)
    except AttributeProblem as error:
        raise click.UsageError(f"{error}, or off") from None
    async with console.client() as client:
        name = find_named(await _channels(client), channel, "channel")
        entry = await client.get(CHANNELS / name)
        await client.set(CHANNELS / name, {**entry.value, "alive": value}, expect=entry.dots)
    text = f"{name} sends a sign of life every day at {time}" if value else f"{name} sends no sign of life"
    console.answer({"channel": str(name), "alive": value}, text)
