"""``kv mqtt clients``, ``sessions`` and ``kick``: requests to the brokers on all hosts."""

from __future__ import annotations

from typing import Any, Final

import anyio
import asyncclick as click

from kvagents.framework.cli.console import Console, command
from kvagents.framework.cli.listing import Rows, listing
from kvnode.core.path import Path
from kvnode.data.text.times import short_duration

BROKERS: Final = Path(("@", "mqtt", "brokers"))
WAIT_S: Final = 3.0


async def _ask_all(console: Console, call: str, **arguments: Any) -> dict[str, list[Any]]:
    """Return each broker's reply by host. Brokers that do not reply are reported and omitted."""
    from kvagents.framework import Failed, ask

    answers: dict[str, list[Any]] = {}

    async def one(host: str) -> None:
        try:
            async with ask(kv, f"broker/{host}", call, arguments, timeout_s=WAIT_S) as parts:
                answers[host] = [part async for part in parts]
        except Failed as error:
            click.echo(f"kv: the broker of {host}: {error}", err=True)

    async with console.client(WAIT_S) as kv, anyio.create_task_group() as tasks:
        for child in await kv.children(BROKERS):
            tasks.start_soon(one, str(child.path[-1]))
    return dict(sorted(answers.items()))


async def _rows(console: Console, call: str) -> list[dict[str, Any]]:
    found = await _ask_all(console, call)
    return [{"host": host, **row} for host, parts in found.items() for part in parts for row in part]


@command("clients", examples=("kv mqtt clients", "kv mqtt clients --format jsonl"))
@listing(
    {
        "CLIENT": "client",
        "HOST": "host",
        "USER": lambda row: row["user"] or "-",
        "ADDRESS": "address",
        "MQTT": "protocol",
        "FOR": lambda row: short_duration(row["since_s"]),
        "FILTERS": "subscriptions",
        "WAITING": "waiting",
        "DROPPED": "dropped",
    },
    empty="no clients",
)
async def clients(console: Console) -> Rows:
    """List the connected clients on all hosts."""
    return await _rows(console, "clients")


@command("sessions", examples=("kv mqtt sessions",))
@listing(("CLIENT", "HOST", "ENDS IN", "WAITING", "FILTERS"), empty="no sessions")
async def sessions(console: Console) -> Rows:
    """List the sessions on all hosts, including those of offline clients, with the number of queued messages."""
    shown = []
    for row in await _rows(console, "sessions"):
        left = "connected" if row["connected"] else short_duration(row["ends_s"] or 0)
        filters = ", ".join(row["filters"][:3]) + (" ..." if len(row["filters"]) > 3 else "")
        shown.append(((row["client"], row["host"], left, row["waiting"], filters or "-"), row))
    return shown


@command("kick", examples=("kv mqtt kick mqttjs_1234",))
@click.argument("client")
async def kick(console: Console, client: str) -> int:
    """Disconnect a client and discard its session. It may reconnect immediately."""
    found = await _ask_all(console, "kick", client=client)
    rows = [{"client": client, "host": host} for host, parts in found.items() if any(parts)]
    console.show({"CLIENT": "client", "HOST": "host"}, rows, empty=f"no host has a client {client}")
    return 0 if rows else 1
