"""``kv notify``: send notifications."""

from __future__ import annotations

from datetime import UTC, datetime
from typing import Final

import asyncclick as click

from kvagents.framework import AttributeProblem, Failed, ask
from kvagents.framework.cli.console import AgentGroup, PathParam, Unreachable, command, console_of
from kvagents.framework.cli.named_entries import find_named, maps_below, nearest, open_errors
from kvagents.notify.message import DEFAULT_EVENTS, METHODS, PRIORITIES, STATES
from kvnode.client import Client
from kvnode.core.path import Path
from kvnode.data.sources import STATUS, state_of
from kvnode.data.times import age
from kvnode.data.value_text import to_data

CHANNELS: Final = Path(("agent", "notify"))
TEST_S: Final = 40.0
"""A little longer than the agent waits for a server."""


async def _channels(client: Client) -> dict[Path, str]:
    """The method of each channel."""
    return {
        name: key for name, entry in (await maps_below(client, CHANNELS)).items() for key in METHODS if key in entry
    }


async def _running(client: Client) -> set[object]:
    statuses = await maps_below(client, STATUS / ("notify",))
    return {name[0] for name, status in statuses.items() if state_of(status, datetime.now(UTC)) == "running"}


async def _list(ctx: click.Context) -> None:
    console = console_of(ctx)
    async with console.session() as session:
        with session.limit():
            channels, running = await _channels(session.client), await _running(session.client)
            states, errors = await maps_below(session.client, STATES), await open_errors(session.client, "notify")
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
        value = {"channel": str(name), "method": method, **counts, "last": to_data(last), "problem": problem}
        rows.append(((str(name), method, *map(str, counts.values()), ago, problem or "-"), value))
    headings = ("CHANNEL", "METHOD", "SENT", "WAITING", "DROPPED", "LAST", "PROBLEM")
    console.show(headings, rows, empty="no channels yet; add one below agent.notify.NAME")


async def _send(ctx: click.Context, text: tuple[str, ...], title: str, priority: str, path: Path) -> None:
    console = console_of(ctx)
    async with console.session() as session:
        with session.limit():
            await session.client.send(path, {"message": " ".join(text), "title": title, "priority": priority})
            if not await _running(session.client):
                click.echo("warning: no running notify agent is visible, so the message may be late or lost", err=True)
    console.answer({"path": str(path)}, f"sent to {path}")


async def _test(ctx: click.Context, channel: str) -> None:
    console = console_of(ctx)
    async with console.session() as session:
        with session.limit():
            name = find_named(await _channels(session.client), channel, "channel")
            if name[0] not in await _running(session.client):
                raise Unreachable(f"the agent is not running; start it with: kv agent run notify {name[0]}")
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


async def _alive(ctx: click.Context, channel: str, time: str) -> None:
    from kvagents.notify.config import read_alive

    console, value = console_of(ctx), time.lower() != "off" and time
    try:
        read_alive(value)
    except AttributeProblem as error:
        raise click.UsageError(f"{error}, or off") from None
    async with console.session() as session:
        with session.limit():
            name = find_named(await _channels(session.client), channel, "channel")
            entry = await session.client.get(CHANNELS / name)
            await session.client.set(CHANNELS / name, {**entry.value, "alive": value}, expect=entry.dots)
    text = f"{name} sends a sign of life every day at {time}" if value else f"{name} sends no sign of life"
    console.answer({"channel": str(name), "alive": value}, text)


notify: Final = AgentGroup(
    "notify",
    help="Send notifications, and check the channels that deliver them.",
    examples=("kv notify test phone", "kv notify send 'Dinner is ready'"),
    commands={
        "alive": command(
            "alive",
            _alive,
            help="Have CHANNEL send a sign of life every day at TIME, so that its absence shows a dead house.",
            examples=("kv notify alive phone 09:00", "kv notify alive phone off"),
            params=(click.Argument(["channel"]), click.Argument(["time"])),
        ),
        "list": command(
            "list", _list, help="List the channels, with their counts and problems.", examples=("kv notify list",)
        ),
        "send": command(
            "send",
            _send,
            help="Send a message as an event, like a rule does. It does not wait for delivery.",
            examples=("kv notify send 'Water in the cellar' --title Alarm --priority urgent",),
            params=(
                click.Argument(["text"], nargs=-1, required=True),
                click.Option(["--title"], default="", help="The title, or the subject of a mail."),
                click.Option(
                    ["--priority"],
                    type=click.Choice(PRIORITIES),
                    default="default",
                    help="Urgent messages ignore quiet hours.",
                ),
                click.Option(
                    ["--path"],
                    type=PathParam(),
                    default=str(DEFAULT_EVENTS),
                    show_default=True,
                    help="The path of the event.",
                ),
            ),
        ),
        "test": command(
            "test",
            _test,
            help="Have the agent send a test message through CHANNEL now, and show whether the server accepted it.",
            examples=("kv notify test phone", "kv notify test house.mail"),
            params=(click.Argument(["channel"]),),
        ),
    },
)
"""The command group."""
