"""The server's side of choosing a phone on the page."""

from __future__ import annotations

from typing import Any, Final

import anyio

from kvagents.framework import Failed, ask, value_at, values_below
from kvagents.framework.toolbox.undoing import write_undoably
from kvagents.inv.fields import InventoryError, read_mac, slug
from kvnode.client import Client, Put
from kvnode.core.path import Path
from kvnode.data.clock import SYSTEM
from kvnode.data.subtrees import ABOUT
from kvnode.model.sources import STATUS, state_of
from kvnode.service.installation import how_to_run

AGENTS: Final = Path(("agent", "inv"))
HOUSE: Final = "house"
PEOPLE: Final = Path(("home", "people"))
START_S: Final = 30.0
SCAN_S: Final = 30.0


async def _agent(client: Client) -> str | None:
    """Return the name of a running agent, if possible the house's own."""
    statuses = await values_below(client, STATUS / ("inv",))
    names = [str(path[-1]) for path, status in statuses.items() if _is_ready(status)]
    return min(names, key=lambda name: name != HOUSE, default=None)


def _is_ready(status: Any) -> bool:
    return state_of(status, SYSTEM.now()) == "running" and "hosts" in status


async def scan(client: Client, arguments: dict[str, Any]) -> dict[str, Any]:
    """Sweep the network, and return its devices. A house starts the agent for that. Raises Failed."""
    name = await _agent(client)
    if name is None:
        with anyio.move_on_after(START_S):
            async with client.watch(STATUS / ("inv",)) as changes:
                if await value_at(client, AGENTS / (HOUSE,)) is None:
                    await client.set(AGENTS / (HOUSE,), {})
                while (name := await _agent(client)) is None:
                    await anext(changes)
    if name is None:
        raise Failed("no_answer", f"the inv agent is not running; start it with: {how_to_run('inv', HOUSE)}")
    try:
        return await _sweep(client, name)
    except Failed as error:
        if error.code != "no_answer":
            raise
    return await _sweep(client, name)  # a new agent may start on a standby, and move to the lead during its sweep


async def _sweep(client: Client, name: str) -> dict[str, Any]:
    async with ask(client, f"inv/{name}", "scan", {}, timeout_s=SCAN_S) as parts:
        return {"rows": [row async for row in parts]}


async def choose(client: Client, arguments: dict[str, Any]) -> dict[str, Any]:
    """Make the phone with the address `mac` that of the person called `name`, who may be new. Raises Failed."""
    name = " ".join(str(arguments.get("name", "")).split())
    try:
        mac, dest = read_mac(arguments.get("mac")), PEOPLE / (slug(name).replace("-", "_"),)
    except InventoryError as error:
        raise Failed("bad_request", str(error)) from None
    entries = await values_below(client, AGENTS)
    for path, entry in entries.items():
        if isinstance(entry, dict) and "dest" in entry:
            about = await value_at(client, ABOUT / Path.parse(str(entry["dest"])))
            known_as = about.get("name", "") if isinstance(about, dict) else ""
            if str(entry["dest"]) == str(dest) or str(known_as).casefold() == name.casefold():
                _, undo = await write_undoably(client, [Put(path, entry | {"phone": mac})])
                return {"path": str(entry["dest"]), "undo": [] if entry.get("phone") == mac else undo}
    if await value_at(client, dest) is not None:
        raise Failed("occupied", f"{dest} exists already, and is not a person of the inv agent: choose another name")
    path = AGENTS / (await _agent(client) or HOUSE, "-".join(map(str, dest)))
    about = await value_at(client, ABOUT / dest, {})
    writes = [Put(path, {"dest": str(dest), "phone": mac}), Put(ABOUT / dest, about | {"name": name})]
    _, undo = await write_undoably(client, writes)
    return {"path": str(dest), "undo": undo}


CALLS: Final = {"scan": scan, "choose": choose}
