"""``discovered``, ``adopt`` and ``replace``, for an agent that lists its devices through ``toolbox.adoption``."""

from __future__ import annotations

from collections.abc import Mapping
from fnmatch import fnmatch
from pathlib import Path as FilePath
from typing import Any

import asyncclick as click

from kvagents.framework.cli.console import AgentGroup, Console, PathParam, parameters
from kvagents.framework.cli.into import INTO, section_text, write_new
from kvagents.framework.toolbox.adoption import dests_in, element_of, free_path
from kvagents.framework.tree.reads import values_below
from kvnode.client import Put
from kvnode.core.path import Path
from kvnode.data.text.plural import counted

Entries = Mapping[Path, Any]


def write_devices(console: Console, folder: FilePath, stem: str, values: Entries, entries: Entries) -> None:
    """Write a file of a house, with one line for each device."""
    if text := section_text("values", values) + section_text("entries", entries):
        file = write_new(folder, stem, text)
        done = f"wrote {counted(len(values), 'device')} to {file}; next: kv plan {folder}"
        console.answer({"file": str(file), "entries": len(values) + len(entries)}, done)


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
    async def discovered(console: Console) -> None:
        """List the devices that the running agent has found, and that are not adopted yet."""
        offers, _ = await load(console, "*")
        rows = [((offer["name"], offer["model"] or "", offer["id"]), offer) for offer in offers]
        console.show(("DEVICE", "MODEL", "ID"), rows, empty=f"no new device was found; is {kind} among the agents?")

    @group.subcommand("adopt", examples=(f"kv {kind} adopt house '*' home --into .",))
    @click.argument("agent")
    @click.argument("filter")
    @click.argument("dest", type=PathParam())
    @parameters(INTO)
    async def adopt(console: Console, agent: str, filter: str, dest: Path, into: FilePath | None) -> None:
        """Have AGENT adopt the devices with the name FILTER, or with ids that match it. They go below DEST."""
        offers, entries = await load(console, filter, agent)
        taken, values, writes, rows = dests_in(entries), {}, [], []
        for offer in offers:
            taken.add(place := free_path(dest, element_of(offer["name"]), taken))
            request = {"adopt_device": offer["id"], **offer["attributes"]}
            values[place] = {"name": offer["name"], f"{kind}.{agent}": request}
            writes.append(Put(Path.parse(offer["adopt"]["path"]), request | {"dest": str(place)}))
            rows.append(((offer["name"], str(place)), {"id": offer["id"], "dest": str(place)}))
        if writes and into is None:
            async with console.client() as kv:
                await kv.batch(writes, timeout=console.timeout_s)
        console.show(("DEVICE", "VALUES AT"), rows, empty="no new device was found")
        if into is not None:
            write_devices(console, into, f"{kind}-{agent}", values, {})

    @group.subcommand("replace", examples=(f"kv {kind} replace home.porch porch-2",))
    @click.argument("path", type=PathParam())
    @click.argument("device")
    async def replace(console: Console, path: Path, device: str) -> None:
        """Put DEVICE in the place of the adopted device at PATH. It takes over the paths, rules and history."""
        offers, entries = await load(console, device)
        at = {str(entry.get("dest")): at for at, entry in entries.items() if "adopt_device" in entry}.get(str(path))
        if at is None or len(offers) != 1:
            raise click.UsageError(f"{device} must name one device" if at else f"no device is adopted at {path}")
        old, new = entries[at]["adopt_device"], offers[0]["id"]
        async with console.client() as kv:
            await kv.set(at, entries[at] | {"adopt_device": new, **offers[0]["attributes"]})
        console.answer({"path": str(path), "old": old, "new": new}, f"{new} replaces {old} at {path}")

    return group
