"""``kv hass adopt``."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from contextlib import suppress
from pathlib import Path as FilePath
from typing import Any, NamedTuple

import asyncclick as click

from kvagents.framework import ROOT, Config, Failed, Machine, default_data, values_below
from kvagents.framework.cli.console import Console, PathParam, command, failures_as, parameters
from kvagents.framework.cli.into import INTO, write_into
from kvagents.framework.cli.storing import store
from kvagents.framework.toolbox.adoption import element_of
from kvagents.framework.toolbox.moved_in import REPORT, UNCONNECTED, entity_path, load_awaited
from kvagents.hass.adopted.api import Api, Login, connected, login_for
from kvagents.hass.adopted.config import ADOPTED, EXAMPLE_URLS, MIRRORED, TRIGGERS, read_plan
from kvagents.hass.adopted.entries import Adoption, Entity, choose, entities_of, is_named, trigger_entries
from kvagents.hass.adopted.gaps import Gaps, read_house, token_in_house, without_channels
from kvagents.hass.adopted.parts import EntityState
from kvnode.client import Refused
from kvnode.core.path import Path
from kvnode.data.subtrees import ABOUT, SOURCES
from kvnode.data.text.plural import counted


class _Found(NamedTuple):
    entities: list[Entity]
    degrees: str
    devices: list[str]
    """The names that were asked for, without those of devices that have only triggers."""
    triggers: list[tuple[str | None, Any]]
    """Those of the named devices, each with its device's name, and those of the devices that rules await."""
    notify: set[str]
    """The notify services among those that rules await."""


class _House(NamedTuple):
    """The entries of the agent with the annotations, the paths that are in use, and what the rules lack."""

    entries: dict[Path, Any]
    taken: set[Path]
    gaps: Gaps


async def _ask(login: Login, devices: Sequence[str], gaps: Gaps) -> _Found:
    """Raises Failed."""
    async with connected(login) as api:
        config = await api.ask("get_config")
        if config["state"] != "RUNNING":
            raise Failed("starting", "Home Assistant is still starting; try again in a minute")
        states = {one["entity_id"]: EntityState(one["state"], one["attributes"]) for one in await api.ask("get_states")}
        registered, known, areas = [await api.ask(f"config/{of}_registry/list") for of in ("entity", "device", "area")]
        triggers: list[tuple[str | None, Any]] = []
        for device in known:
            is_asked = any(is_named(name, device) for name in devices)
            if is_asked or any(name.startswith(f"{element_of(device['id'])}_") for name in gaps.triggers):
                title = (device.get("name_by_user") or device.get("name") or "") if is_asked else None
                own = await api.ask("device_automation/trigger/list", device_id=device["id"])
                triggers += [(title, trigger) for trigger in own]
        notify = await _notify_services(api, gaps.notify) if gaps.notify else set()
    entities = entities_of(states, registered, known, areas)
    remotes = {trigger["device_id"] for _, trigger in triggers} - {one.device.get("id") for one in entities}
    named = [name for name in devices if not any(one["id"] in remotes and is_named(name, one) for one in known)]
    return _Found(entities, config["unit_system"]["temperature"], named, triggers, notify)


async def _notify_services(api: Api, wanted: set[str]) -> set[str]:
    """Return those that exist. One broken integration makes the whole list fail, and then each call has to tell."""
    try:
        return wanted.intersection((await api.ask("get_services") or {}).get("notify", ()))
    except Failed as error:
        if error.code != "refused":
            raise
        return wanted


async def _in_tree(console: Console, root: Path, below: Path) -> _House:
    async with console.session() as session:
        client = session.client
        with session.limit():
            entries = await values_below(client, root) | await values_below(client, ABOUT)
            sources = [Path(path[len(SOURCES) :]) for path in await values_below(client, SOURCES / below)]
            taken = {*sources, *await values_below(client, below)}
            gaps = Gaps.of(await load_awaited(client))
            with suppress(Refused):
                gaps.notify = without_channels(gaps.notify, await values_below(client, ROOT / ("notify",)))
    return _House(entries, taken, gaps)


def find_login(url: str, agent: str, secrets: str | None, into: FilePath | None) -> Login:
    """Find the token with the agent, or else in the house's folder. Raises Failed."""
    try:
        return login_for(url, Machine(default_data("hass", agent), FilePath(secrets) if secrets else None))
    except Failed:
        if into is None or secrets:
            raise
    secret = token_in_house(into, url)
    return Login(url, secret["token"].strip(), None if secret.get("ca") is None else str(secret["ca"]))


def _server(root: Path, old: Any, url: str | None, events: Collection[str]) -> dict[str, Any]:
    """Return the entry with the address. Raises UsageError."""
    entry = dict(old) if isinstance(old, dict) else {}
    if url is not None:
        entry["url"] = (url if "://" in url else f"http://{url}").rstrip("/")
    if "url" not in entry:
        raise click.UsageError(f"give the address of Home Assistant with --url, {EXAMPLE_URLS}")
    if events:
        entry["events"] = sorted({*entry.get("events", ()), *events})
    if wrong := read_plan(Config(root, {root: entry})).problems:
        raise click.UsageError(wrong[0].message)
    return entry


@command(
    "adopt",
    examples=(
        "kv hass adopt --url http://homeassistant.local --secrets secrets.yaml --area Kitchen",
        "kv hass adopt --url http://homeassistant.local:8123 --into .",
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
    """Bring entities of Home Assistant into the tree. ENTITY is an entity id, or a pattern such as 'light.*'.

    Entities that were adopted before keep their paths. An entity that an imported rule uses goes to the path that the
    rule expects.

    If you select nothing, it adopts all entities that imported rules still lack. With --into, the house need not be
    running for that.
    """
    root = ROOT / ("hass", agent, ADOPTED)
    fills_gaps = not (given["entity"] or given["area"] or given["device"] or given["event"])
    is_offline = fills_gaps and into is not None and _is_imported(into)
    if into is not None and is_offline:
        with failures_as(click.ClickException):
            files = read_house(into)
        house = _House(files.entries, set(), Gaps.of(files.awaited))
    else:
        house = await _in_tree(console, root, below)
    old, gaps = house.entries, house.gaps if fills_gaps else Gaps(house.gaps.entities, triggers=house.gaps.triggers)
    if fills_gaps and not (is_offline or gaps):
        raise click.UsageError("name entities, or use --area or --device; '*' takes all entities")
    server = _server(root, old.get(root), given["url"], {*given["event"], *gaps.events})
    with failures_as(click.ClickException):
        found = await _ask(find_login(server["url"], agent, given["secrets"], into), given["device"], gaps)
        chosen = choose(found.entities, given["area"], found.devices, given["entity"])
    if triggers := trigger_entries(found.triggers, server.get("triggers", {}), gaps.triggers):
        server["triggers"] = triggers
    if found.notify:
        server["notify"] = sorted({*server.get("notify", ()), *found.notify})
    server |= _imported_helpers(found.entities, old, gaps) if is_offline else {}
    own = {path: old[path] for path in old if path.is_below(root)}
    adoption = Adoption(root, below, found.degrees, own, house.taken, gaps.entities)
    if fills_gaps:
        chosen = [one for one in found.entities if adoption.alias_of(one) is not None]
    weeks = {one.name for one in chosen if adoption.alias_of(one) and _is_week(old.get(ABOUT / entity_path(one.name)))}
    adoption.skipped.update(dict.fromkeys(weeks, "it would overwrite the week of this house; import its rules again"))
    adoption.add_all(
        [one for one in chosen if one.name not in weeks],
        {one.registered["id"] for one in found.entities if one.registered},
    )
    # Names and areas that people have given stay.
    new = {root: server} | {
        path: value for path, value in adoption.entries.items() if path.is_below(root) or path not in old
    }
    rows = _rows(adoption, chosen, found, triggers) + (_unfilled(gaps, adoption, chosen, server) if fills_gaps else [])
    if into is not None and not dry_run:
        _write_file(console, into, agent, _unwritten(new, old, into) if is_offline else new, rows)
        return
    if not dry_run:
        async with console.session() as session:
            await store(console, session, {path: value for path, value in new.items() if old.get(path) != value})
    console.show({"ENTITY": "entity", "PATH": "path", "SKIPPED": "skipped"}, rows, empty="no entities")
    points = counted(len(adoption.paths), "entity", "entities")
    skipped = sum(row["skipped"] is not None for row in rows)
    click.echo(f"{'would adopt' if dry_run else 'adopted'} {points}; {skipped} skipped", err=True)


def _is_week(about: Any) -> bool:
    return isinstance(about, dict) and about.get("kind") == "week"


def _is_imported(folder: FilePath) -> bool:
    return (folder / UNCONNECTED).is_file() or (folder / REPORT).is_file()


def _imported_helpers(entities: Sequence[Entity], entries: Collection[Path], gaps: Gaps) -> dict[str, Any]:
    """Return the attribute for the helpers of which the house has a copy."""
    names = [entity.name for entity in entities if entity.domain in MIRRORED and entity.name not in gaps.entities]
    helpers = {name: str(entity_path(name)) for name in names if ABOUT / entity_path(name) in entries}
    return {"helpers": helpers} if helpers else {}


def _rows(
    adoption: Adoption, chosen: Sequence[Entity], found: _Found, triggers: dict[str, Any]
) -> list[dict[str, Any]]:
    paths = {name: str(path) for name, path in adoption.paths.items()}
    rows: list[dict[str, Any]] = [
        {"entity": one.name, "path": paths.get(one.name), "skipped": adoption.skipped.get(one.name)} for one in chosen
    ]
    asked = {trigger.get("device_id") for _, trigger in found.triggers}
    return rows + [
        {"entity": f"trigger {name}", "path": str(TRIGGERS / (name,)), "skipped": None}
        for name, trigger in triggers.items()
        if trigger["device_id"] in asked
    ]


def _unfilled(gaps: Gaps, adoption: Adoption, chosen: Sequence[Entity], server: dict[str, Any]) -> list[dict[str, Any]]:
    """Return a row for everything that the rules lack, and Home Assistant does not have either."""
    names = sorted(gaps.adoptable - {adoption.alias_of(one) for one in chosen})
    names += [f"trigger {name}" for name in sorted(gaps.triggers.difference(server.get("triggers", ())))]
    names += [f"notify.{name}" for name in sorted(gaps.notify.difference(server.get("notify", ())))]
    return [{"entity": name, "path": None, "skipped": "Home Assistant does not have it"} for name in names]


def _unwritten(new: dict[Path, Any], old: dict[Path, Any], folder: FilePath) -> dict[Path, Any]:
    """Return the entries that the files lack. Raises ClickException if one that they have would have to change."""
    if changed := [path for path, value in new.items() if old.get(path, value) != value]:
        raise click.ClickException(
            f"{changed[0]} has changed: delete the file in {folder} that has it, and adopt again"
        )
    return {path: value for path, value in new.items() if path not in old}


def _write_file(
    console: Console, folder: FilePath, agent: str, new: dict[Path, Any], rows: list[dict[str, Any]]
) -> None:
    for row in rows:
        if row["skipped"] is not None:
            click.echo(f"warning: {row['entity']} is not connected: {row['skipped']}", err=True)
    write_into(console, folder, f"hass-{agent}", new)
