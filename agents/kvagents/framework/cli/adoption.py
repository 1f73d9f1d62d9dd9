"""``discovered``, ``adopt`` and ``replace``.

An agent that lists its devices through ``toolbox.adoption`` gets all three. Others build theirs from the same parts.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Mapping
from fnmatch import fnmatch
from functools import wraps
from pathlib import Path as FilePath
from typing import Any, Final

import asyncclick as click

from kvagents.framework.cli.console import AgentGroup, Console, PathParam, parameters
from kvagents.framework.cli.into import INTO, write_devices
from kvagents.framework.cli.listing import Action, Rows, listing
from kvagents.framework.cli.storing import store
from kvagents.framework.toolbox.adoption import dests_in, element_of, free_path
from kvagents.framework.tree.reads import values_below
from kvnode.core.path import Path

Entries = Mapping[Path, Any]

SELECTION: Final = (click.Argument(["agent"]), click.Argument(["filter"]), click.Argument(["dest"], type=PathParam()))
"""The arguments of ``adopt``."""


def replacing(exchange: Callable[..., Awaitable[tuple[str, str] | None]]) -> Action:
    """Make ``replace PATH DEVICE`` of a function that returns the old id and the new, or None if PATH has no device."""

    @click.argument("path", type=PathParam())
    @click.argument("device")
    @wraps(exchange)
    async def run(console: Console, path: Path, **given: Any) -> None:
        ids = await exchange(console, path, **given)
        if ids is None:
            raise click.UsageError(f"no device is adopted at {path}")
        old, new = ids
        console.answer({"path": str(path), "old": old, "new": new}, f"{new} replaces {old} at {path}")

    return run


def adoption_group(top: Path, help: str) -> AgentGroup:
    """Return the commands of the kind that lists its devices below `top`, which is ``@.KIND.discovered``."""
    kind = str(top[1])
    group = AgentGroup(kind, help=help, examples=(f"kv {kind} discovered",))

    async def load(console: Console, pattern: str, *agent: str) -> tuple[list[Any], Entries]:
        """Return the new devices with this name or a matching id, and the entries of the agents."""
        async with console.client() as kv:
            offers, entries = await values_below(kv, top / agent), await values_below(kv, Path(("agent", kind, *agent)))
        found = [offer for offer in offers.values() if offer["name"] == pattern or fnmatch(offer["id"], pattern)]
        if not found and pattern != "*":
            raise click.UsageError(f"no new device is called {pattern}; see kv {kind} discovered")
        return found, {path: entry for path, entry in entries.items() if isinstance(entry, dict)}

    @group.subcommand("discovered", examples=(f"kv {kind} discovered",))
    @listing(
        {"DEVICE": "name", "MODEL": lambda offer: offer["model"] or "", "ID": "id"},
        empty=f"no new device was found; is {kind} among the agents?",
    )
    async def discovered(console: Console) -> Rows:
        """List the devices that the running agent has found, and that are not adopted yet."""
        offers, _ = await load(console, "*")
        return offers

    @group.subcommand("adopt", examples=(f"kv {kind} adopt house '*' home --into .",))
    @parameters(*SELECTION, INTO)
    async def adopt(console: Console, agent: str, filter: str, dest: Path, into: FilePath | None) -> None:
        """Have AGENT adopt the devices with the name FILTER, or with ids that match it. They go below DEST."""
        offers, entries = await load(console, filter, agent)
        taken = dests_in(entries)
        values, requests, rows = {}, {}, []
        for offer in offers:
            taken.add(place := free_path(dest, element_of(offer["name"]), taken))
            request = {"adopt_device": offer["id"], **offer["attributes"]}
            values[place] = {"name": offer["name"], f"{kind}.{agent}": request}
            requests[Path.parse(offer["adopt"]["path"])] = request | {"dest": str(place)}
            rows.append(((offer["name"], str(place)), {"id": offer["id"], "dest": str(place)}))
        if requests and into is None:
            async with console.session() as session:
                await store(console, session, requests)
        console.show(("DEVICE", "VALUES AT"), rows, empty="no new device was found")
        if into is not None:
            write_devices(console, into, f"{kind}-{agent}", values, {})

    @group.subcommand("replace", examples=(f"kv {kind} replace home.porch porch-2",))
    @replacing
    async def replace(console: Console, path: Path, device: str) -> tuple[str, str] | None:
        """Put DEVICE in the place of the adopted device at PATH. It takes over the paths, rules and history."""
        offers, entries = await load(console, device)
        at = {str(entry.get("dest")): at for at, entry in entries.items() if "adopt_device" in entry}.get(str(path))
        if at is None:
            return None
        if len(offers) != 1:
            raise click.UsageError(f"{device} must name one device")
        new = offers[0]["id"]
        async with console.client() as kv:
            await kv.set(at, entries[at] | {"adopt_device": new, **offers[0]["attributes"]})
        return entries[at]["adopt_device"], new

    return group
