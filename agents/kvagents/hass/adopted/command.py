"""``kv hass adopt``."""

from __future__ import annotations

from collections.abc import Sequence
from pathlib import Path as FilePath
from typing import Any, NamedTuple

import asyncclick as click

from kvagents.framework import ROOT, Config, Failed, Machine, default_data, values_below
from kvagents.framework.cli.console import Console, PathParam, command, failures_as, parameters
from kvagents.framework.cli.into import INTO, write_into
from kvagents.framework.cli.storing import store
from kvagents.hass.adopted.api import Login, connected, login_for
from kvagents.hass.adopted.config import ADOPTED, TRIGGERS, read_plan
from kvagents.hass.adopted.entries import Adoption, Entity, choose, entities_of, is_named, trigger_entries
from kvagents.hass.adopted.parts import EntityState
from kvnode.core.path import Path
from kvnode.data.about import ABOUT
from kvnode.data.sources import SOURCES
from kvnode.data.text.plural import counted


class _Found(NamedTuple):
    entities: list[Entity]
    degrees: str
    devices: list[str]
    """The names that were asked for, without those of devices that have only triggers."""
    triggers: list[tuple[str, Any]]
    """Those of the named devices, each with its device's name."""


async def _ask(login: Login, devices: Sequence[str]) -> _Found:
    """Raises Failed."""
    async with connected(login) as api:
        config = await api.ask("get_config")
        if config["state"] != "RUNNING":
            raise Failed("starting", "Home Assistant is still starting; try again in a minute")
        states = {one["entity_id"]: EntityState(one["state"], one["attributes"]) for one in await api.ask("get_states")}
        registries = [await api.ask(f"config/{what}_registry/list") for what in ("entity", "device", "area")]
        triggers = [
            (device.get("name_by_user") or device.get("name") or "", trigger)
            for device in registries[1]
            if any(is_named(name, device) for name in devices)
            for trigger in await api.ask("device_automation/trigger/list", device_id=device["id"])
        ]
    entities = entities_of(states, *registries)
    remotes = {trigger["device_id"] for _, trigger in triggers} - {one.device.get("id") for one in entities}
    named = [name for name in devices if not any(one["id"] in remotes and is_named(name, one) for one in registries[1])]
    return _Found(entities, config["unit_system"]["temperature"], named, triggers)


def _server(root: Path, old: Any, url: str | None, events: tuple[str, ...]) -> dict[str, Any]:
    """Return the entry with the address. Raises UsageError."""
    entry = dict(old) if isinstance(old, dict) else {}
    if url is not None:
        entry["url"] = (url if "://" in url else f"http://{url}").rstrip("/")
    if "url" not in entry:
        raise click.UsageError("give the address of Home Assistant, such as --url http://homeassistant.local:8123")
    if events:
        entry["events"] = sorted({*entry.get("events", ()), *events})
    if wrong := read_plan(Config(root, {root: entry})).problems:
        raise click.UsageError(wrong[0].message)
    return entry


@command(
    "adopt",
    examples=(
        "kv hass adopt --url http://homeassistant.local:8123 --secrets secrets.yaml --area Kitchen",
        "kv hass adopt 'light.*' lock.front_door --dry-run",
    ),
)
@click.argument("entity", nargs=-1)
@click.option("--area", metavar="NAME", multiple=True, help="Take the entities of this area. Repeatable.")
@click.option("--device", metavar="NAME", multiple=True, help="Take its entities and triggers. Repeatable.")
@click.option("--event", metavar="TYPE", multiple=True, help="Forward events of this type. Repeatable.")
@click.option("--url", metavar="URL", help="The address of Home Assistant; needed the first time.")
@click.option("--secrets", metavar="FILE", help="The file with the token (default: that of the agent).")
@click.option("--below", type=PathParam(), default="home", show_default=True, help="The parent of new paths.")
@click.option("--agent", metavar="NAME", default="house", show_default=True, help="Name of the agent.")
@parameters(INTO)
@click.option("--dry-run", is_flag=True, help="Only show what would be adopted.")
async def adopt(console: Console, agent: str, below: Path, into: FilePath | None, dry_run: bool, **given: Any) -> None:
    """Bring entities of Home Assistant into the tree. ENTITY is an entity id, or a pattern such as 'light.*'. Entities
    that were adopted before keep their paths.
    """
    root = ROOT / ("hass", agent, ADOPTED)
    if not (given["entity"] or given["area"] or given["device"] or given["event"]):
        raise click.UsageError("name entities, or use --area or --device; '*' takes all entities")
    async with console.session() as session:
        client = session.client
        with session.limit():
            old = await values_below(client, root) | await values_below(client, ABOUT)
            sources = [Path(path[len(SOURCES) :]) for path in await values_below(client, SOURCES / below)]
            taken = {*sources, *await values_below(client, below)}
        server = _server(root, old.get(root), given["url"], given["event"])
        machine = Machine(default_data("hass", agent), given["secrets"] and FilePath(given["secrets"]))
        with failures_as(click.ClickException):
            entities, degrees, devices, triggers = await _ask(login_for(server["url"], machine), given["device"])
            chosen = choose(entities, given["area"], devices, given["entity"])
        if named := trigger_entries(triggers, server.get("triggers", {})):
            server["triggers"] = named
        adoption = Adoption(root, below, degrees, {path: old[path] for path in old if path.is_below(root)}, taken)
        adoption.add_all(chosen, {one.registered["id"] for one in entities if one.registered})
        # Names and areas that people have given stay.
        new = {path: value for path, value in adoption.entries.items() if path.is_below(root) or path not in old}
        if into is not None:
            return write_into(console, into, f"hass-{agent}", {root: server, **new})
        if not dry_run:
            changed = {path: value for path, value in {root: server, **new}.items() if old.get(path) != value}
            await store(console, session, changed)
    paths = {name: str(path) for name, path in adoption.paths.items()}
    rows: list[dict[str, Any]] = [
        {"entity": one.name, "path": paths.get(one.name), "skipped": adoption.skipped.get(one.name)} for one in chosen
    ]
    asked = {trigger.get("device_id") for _, trigger in triggers}
    rows += [
        {"entity": f"trigger {name}", "path": str(TRIGGERS / (name,)), "skipped": None}
        for name, trigger in named.items()
        if trigger["device_id"] in asked
    ]
    console.show({"ENTITY": "entity", "PATH": "path", "SKIPPED": "skipped"}, rows, empty="no entities")
    points = counted(len(adoption.paths), "entity", "entities")
    click.echo(f"{'would adopt' if dry_run else 'adopted'} {points}; {len(adoption.skipped)} skipped", err=True)
