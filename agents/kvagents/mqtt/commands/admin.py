"""``kv mqtt clients``, ``sessions`` and ``kick``: requests to the brokers on all hosts."""

from __future__ import annotations

from collections.abc import Mapping
from typing import Any, Final

import anyio
import asyncclick as click

from kvagents.framework.cli.console import Console, command
from kvnode.client import Client
from kvnode.core.path import Path

BROKERS: Final = Path(("@", "mqtt", "brokers"))
WAIT_S: Final = 3.0


async def _ask_all(kv: Client, call: str, arguments: Mapping[str, Any]) -> dict[str, list[Any]]:
    """Return each broker's reply by host. Brokers that do not reply are reported and omitted."""
    from kvagents.framework import Failed, ask

    answers: dict[str, list[Any]] = {}

    async def one(host: str) -> None:
        try:
            async with ask(kv, f"broker/{host}", call, arguments, timeout_s=WAIT_S) as parts:
                answers[host] = [part async for part in parts]
        except Failed as error:
            click.echo(f"kv: the broker of {host}: {error}", err=True)

    async with anyio.create_task_group() as tasks:
        for child in await kv.children(BROKERS):
            tasks.start_soon(one, str(child.path[-1]))
    return dict(sorted(answers.items()))


async def _asked(console: Console, call: str, **arguments: Any) -> dict[str, list[Any]]:
    async with console.client(WAIT_S) as client:
        return await _ask_all(client, call, arguments)


@command("clients", examples=("kv mqtt clients", "kv mqtt clients --format jsonl"))
async def clients(console: Console) -> None:
    """List the connected clients on all hosts."""
    found = await _asked(console, "clients")
    rows = [{"host": host, **row} for host, parts in found.items() for part in parts for row in part]
    keys = ("client", "host", "user", "address", "protocol", "since_s", "subscriptions", "waiting", "dropped")
    headings = ("CLIENT", "HOST", "USER", "ADDRESS", "MQTT", "FOR", "FILTERS", "WAITING", "DROPPED")
    shown = [({**row, "user": row["user"] or "-", "since_s": _duration(row["since_s"])}, row) for row in rows]
    console.show(headings, [([str(cells[key]) for key in keys], row) for cells, row in shown], empty="no clients")


@command("sessions", examples=("kv mqtt sessions",))
async def sessions(console: Console) -> None:
    """List the sessions on all hosts, including those of offline clients, with the number of queued messages."""
    found = await _asked(console, "sessions")
    rows = [{"host": host, **row} for host, parts in found.items() for part in parts for row in part]
    shown = []
    for row in rows:
        left = "connected" if row["connected"] else _duration(row["ends_s"] or 0)
        filters = ", ".join(row["filters"][:3]) + (" ..." if len(row["filters"]) > 3 else "")
        shown.append(((row["client"], row["host"], left, str(row["waiting"]), filters or "-"), row))
    console.show(("CLIENT", "HOST", "ENDS IN", "WAITING", "FILTERS"), shown, empty="no sessions")


@command("kick", examples=("kv mqtt kick mqttjs_1234",))
@click.argument("client")
async def kick(console: Console, client: str) -> int:
    """Disconnect a client and discard its session. It may reconnect immediately."""
    found = await _asked(console, "kick", client=client)
    hosts = [host for host, parts in found.items() if any(parts)]
    console.show(
        ("CLIENT", "HOST"),
        [((client, host), {"client": client, "host": host}) for host in hosts],
        empty=f"no host has a client {client}",
    )
    return 0 if hosts else 1


def _duration(seconds: int) -> str:
    for unit, size in (("d", 86_400), ("h", 3_600), ("min", 60)):
        if seconds >= 2 * size:
            return f"{seconds // size} {unit}"
    return f"{seconds} s"
