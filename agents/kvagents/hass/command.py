"""``kv hass``: show values in Home Assistant."""

from __future__ import annotations

from collections.abc import Mapping
from datetime import UTC, datetime
from typing import Any, Final

import asyncclick as click

from kvagents.framework import ROOT, Config, reading_at, values_below
from kvagents.framework.cli.agent_names import warn_of_unknown_agent
from kvagents.framework.cli.console import (
    AgentGroup,
    Console,
    PathParam,
    command,
    lazily,
    parameters,
    usage_errors,
    warn,
    warn_if_no_point,
    warn_of_stars,
)
from kvagents.framework.cli.listing import Rows, listing
from kvagents.framework.cli.systemd import DRY_RUN, MODE, START
from kvagents.hass.adopted.command import adopt
from kvagents.hass.checks import opt_in_advice, problems_of
from kvagents.hass.config import Spec, read_plan
from kvagents.hass.devices import Entity, HassDevice
from kvagents.hass.moving import moved
from kvagents.hass.view import View, entries_of
from kvnode.client import ABSENT, Client, Del, Put
from kvnode.core.path import Path, Pattern
from kvnode.data.subtrees import ABOUT
from kvnode.data.text.plural import counted
from kvnode.model.about import About
from kvnode.model.kinds import kind, kinds
from kvnode.model.sources import STATUS, Source, source_of, state_of
from kvnode.service.installation import how_to_run

HOUSE: Final = "house"
MOST_NAMED: Final = 10
PATH: Final = PathParam()

_AGENT: Final = click.Option(["--agent"], metavar="NAME", default=HOUSE, show_default=True, help="Name of the agent.")
_ONE: Final = click.Argument(["path"], type=PATH)

hass: Final = AgentGroup(
    "hass",
    help="Choose which values Home Assistant shows, and adopt its devices.",
    examples=("sudo kv hass setup", "kv hass on 'home.#'", "kv hass expose home.away --kind switch", "kv hass check"),
    commands=[
        command(
            "setup",
            lazily("kvagents.hass.setup:setup"),
            help="Install a node, a broker and the agent as services, "
            "and print the settings to enter in Home Assistant. Existing services are left alone.",
            examples=(
                "sudo kv hass setup",
                "kv hass setup --dry-run",
                "sudo kv hass setup --from /etc/mosquitto/mosquitto.conf",
            ),
            params=(
                _AGENT,
                MODE,
                START,
                click.Option(["--new-password"], is_flag=True, help="Generate a new password for Home Assistant."),
                click.Option(
                    ["--from", "conf"],
                    metavar="FILE",
                    help="Replace this host's mosquitto, whose configuration is FILE. Its clients keep their settings.",
                ),
                click.Option(
                    ["--login"],
                    metavar="NAME",
                    help="With --from: Home Assistant's login, which alone gets kv/ (default: homeassistant).",
                ),
                click.Option(["--undo"], is_flag=True, help="Bring the replaced mosquitto back."),
                DRY_RUN,
            ),
        ),
        adopt,
    ],
)


# -- reading and writing the tree --------------------------------------------------------------------------------


async def _spec(client: Client, agent: str) -> Spec:
    """Read the agent's configuration. Raises UsageError if its entry is invalid."""
    root = ROOT / ("hass", agent)
    found = await reading_at(client, root)
    plan = read_plan(Config(root, {} if found is None else {root: found.value}))
    if plan.problems:
        raise click.UsageError(str(plan.problems[0]))
    return plan.bindings[root]


async def _view(client: Client, spec: Spec) -> View:
    """Build the view that the agent would have."""
    view = View(spec)
    for path in view.patterns:
        async with client.tree(path) as rows:
            async for row in rows:
                view.take(row.path, row.value)
    return view


async def _runs(client: Client, agent: str) -> bool:
    status = await reading_at(client, STATUS / ("hass", agent))
    return status is not None and state_of(status.value, datetime.now(UTC)) == "running"


async def _change(console: Console, client: Client, path: Path, new: Mapping[str, Any]) -> dict[str, Any]:
    """Update attributes of an entry, unless it is modified concurrently."""
    found = await reading_at(client, path)
    value = {**(found.value if found and isinstance(found.value, dict) else {}), **new}
    await client.set(path, value, timeout=console.timeout_s, expect=ABSENT if found is None else found.dots)
    return value


async def _write(console: Console, client: Client, entries: Mapping[Path, Any]) -> None:
    """Write entries in one batch. ABSENT deletes."""
    if entries:
        writes = [Del(path) if value is ABSENT else Put(path, value) for path, value in entries.items()]
        await client.batch(writes, timeout=console.timeout_s)


# -- on, off -----------------------------------------------------------------------------------------------------


@hass.subcommand("on", examples=("kv hass on", "kv hass on 'home.#' 'garden.#'", "kv hass on --form component"))
@click.argument("pattern", nargs=-1)
@parameters(_AGENT)
@click.option(
    "--by",
    type=click.Choice(["place", "agent"]),
    help="Group values into devices by parent path (default) or by agent.",
)
@click.option(
    "--form",
    type=click.Choice(["device", "component"]),
    help="Form of the discovery messages; component for releases before 2024.11.",
)
@click.option("--prefix", metavar="TOPIC", help="Home Assistant's discovery prefix, if changed.")
async def _on(console: Console, pattern: tuple[str, ...], agent: str, **given: str | None) -> None:
    """Show all values of known kind that match PATTERN in Home Assistant, grouped by parent path. Without PATTERN, keep
    the previous selection, or show everything.
    """
    root = ROOT / ("hass", agent)
    attributes: dict[str, Any] = {key: value for key, value in given.items() if value is not None}
    if pattern:
        attributes["pattern"] = pattern[0] if len(pattern) == 1 else list(pattern)
    warn_of_stars(pattern)
    with usage_errors("the pattern"):
        for text in pattern:
            Pattern(text)
    if wrong := read_plan(Config(root, {root: attributes})).problems:
        raise click.UsageError(str(wrong[0]))
    async with console.client() as client:
        await warn_of_unknown_agent(client, "hass", agent)
        await _change(console, client, root, {**attributes, "enabled": True})
        view = await _view(client, await _spec(client, agent))
        is_running = await _runs(client, agent)
    values = sum(len(device.values) for device in view.devices)
    text = f"Home Assistant shows {counted(values, 'value')} of {counted(len(view.devices), 'device')}"
    if not is_running:
        text = f"{text} as soon as the agent runs: {how_to_run('hass', agent)}"
    skipped = [str(item.path) for item in view.hidden if item.lacks_kind]
    if skipped:
        text = f"{text}\n{_skipped_text(skipped)}"
    counts = {"entities": values, "devices": len(view.devices)}
    console.answer({"agent": agent, **counts, "running": is_running, "skipped": skipped}, text)


def _skipped_text(paths: list[str]) -> str:
    names = ", ".join(paths[:MOST_NAMED])
    if len(paths) > MOST_NAMED:
        names += f" and {len(paths) - MOST_NAMED} more, which kv hass check lists"
    advice = "to show one, give it a kind, or run kv hass expose PATH --kind KIND"
    return f"skipped {counted(len(paths), 'value')} of unknown kind: {names}\n{advice}"


@hass.subcommand("off", examples=("kv hass off",))
@parameters(_AGENT)
async def _off(console: Console, agent: str) -> None:
    """Remove all entities from Home Assistant. Per-value settings are kept for the next time."""
    async with console.client() as client:
        await warn_of_unknown_agent(client, "hass", agent)
        await _change(console, client, ROOT / ("hass", agent), {"enabled": False})
        is_running = await _runs(client, agent)
        if not is_running:  # no agent will remove the entities, so do it here
            view = await _view(client, Spec((), prefix=(await _spec(client, agent)).prefix))
            now = datetime.now(UTC)
            await _write(console, client, {**entries_of(view.next_step(now)), **view.availability(now)})
    console.answer({"agent": agent, "running": is_running}, "Home Assistant no longer shows any values")


# -- single values -----------------------------------------------------------------------------------------------


@hass.subcommand(
    "expose",
    examples=(
        "kv hass expose home.away --kind switch --name 'Nobody home'",
        "kv hass expose home.mode --kind choice --options eco,comfort",
    ),
)
@parameters(_ONE)
@click.option("--kind", metavar="KIND", help="The kind of value, such as temperature.")
@click.option("--name", metavar="TEXT", help="The name in Home Assistant.")
@click.option("--options", metavar="A,B,...", help="The options of a choice.")
async def _expose(console: Console, path: Path, options: str | None, **given: str | None) -> None:
    """Show one value regardless of the pattern, even if no agent writes it. If such a value is a switch or another
    control, Home Assistant writes to PATH itself.
    """
    about: dict[str, Any] = {"hass": True, **{key: value for key, value in given.items() if value is not None}}
    if options is not None:
        about["options"] = [option.strip() for option in options.split(",") if option.strip()]
    async with console.client() as client:
        found = await reading_at(client, source_of(path))
        source = Source.from_value(found.value) if found else None
        known = await reading_at(client, ABOUT / path)
        name = about.get("kind") or About.from_value(known and known.value).kind or (source and source.kind)
        if not name:
            raise click.UsageError(f"the kind of {path} is unknown; give --kind, one of {', '.join(kinds())}")
        with usage_errors("--kind"):
            value_type = kind(name).type
        if about.get("options") and value_type in ("number", "boolean"):
            warn(f"--options does not fit {name}, which is a {value_type}; for a list of options, use --kind choice")
        value = await _change(console, client, ABOUT / path, about)
    console.answer({"path": str(path), "about": value}, f"Home Assistant shows {path} as {kind(name).title.lower()}")


@hass.subcommand("unexpose", examples=("kv hass unexpose home.attic.signal",))
@parameters(_ONE)
async def _unexpose(console: Console, path: Path) -> None:
    """Hide one value regardless of the pattern."""
    await warn_if_no_point(console, path)
    async with console.client() as client:
        value = await _change(console, client, ABOUT / path, {"hass": False})
    console.answer({"path": str(path), "about": value}, f"Home Assistant does not show {path}")


@hass.subcommand("move", examples=("kv hass move home.attic home.loft", "kv hass move home.attic.temp home.attic.air"))
@click.argument("old", type=PATH)
@click.argument("new", type=PATH)
async def _move(console: Console, old: Path, new: Path) -> None:
    """Record that a value or a room has moved from OLD to NEW. Home Assistant keeps its entities, with their settings
    and their history.
    """
    if new.is_below(old) or old.is_below(new):
        raise click.UsageError("neither path may be at or below the other")
    async with console.client() as client:
        abouts = await values_below(client, ABOUT)
        by_subject = {Path(path[len(ABOUT) :]): value for path, value in abouts.items()}
        await _write(console, client, moved(by_subject, old, new))
    text = f"moved {old} to {new}; Home Assistant keeps its entities and their history"
    console.answer({"old": str(old), "new": str(new)}, text)


# -- list, check -------------------------------------------------------------------------------------------------


@hass.subcommand("list", examples=("kv hass list", "kv hass list --format jsonl"))
@parameters(_AGENT)
@listing(("PATH", "ENTITY", "NAME", "DEVICE", "AREA", "SET"), empty="Home Assistant shows nothing")
async def _list(console: Console, agent: str) -> Rows:
    """List what Home Assistant shows: each value with its entity, name, device and area, and where it is set."""
    async with console.client() as client:
        await warn_of_unknown_agent(client, "hass", agent)
        view = await _view(client, await _spec(client, agent))
    return [_listed(device, entity) for device in view.devices for entity in device.entities]


def _listed(device: HassDevice, entity: Entity) -> tuple[tuple[str, ...], dict[str, Any]]:
    value, config = entity.value, device.config
    row = {
        "path": str(value.path),
        "entity": entity.platform,
        "name": entity.config["name"] or config["name"],
        "device": config["name"],
        "area": config.get("sa"),
        "set": None if value.command is None else str(value.command),
    }
    return tuple(str(cell or "-") for cell in row.values()), row


@hass.subcommand("check", examples=("kv hass check",))
@parameters(_AGENT)
async def _check(console: Console, agent: str) -> int:
    """Find out why Home Assistant is missing values. Prints one line per problem, and exits with code 1 if there are
    any.
    """
    async with console.client() as client:
        await warn_of_unknown_agent(client, "hass", agent)
        view = await _view(client, await _spec(client, agent))
        found = await problems_of(client, view, agent, datetime.now(UTC))
    rows = [{"about": item.about, "message": item.message} for item in found]
    values = counted(sum(len(device.values) for device in view.devices), "value")
    summary = f"no problems; Home Assistant shows {values}"
    if view.opt_in:
        summary = f"{summary}\n{opt_in_advice(view.opt_in)}"
    console.show({"ABOUT": "about", "PROBLEM": "message"}, rows, empty=summary)
    return 1 if found else 0
