"""``kv mqtt adopt``: bindings for devices that announce themselves to Home Assistant."""

from __future__ import annotations

from collections import Counter
from typing import Any, Final

import asyncclick as click

from kvagents.framework.cli.console import PathParam, command, console_of
from kvagents.framework.tree.reads import values_below
from kvnode.core.path import Path

DISCOVERY: Final = "homeassistant"
READ_ONLY: Final = "read-only: its commands are not understood"


async def _adopt(ctx: click.Context, agent: str, filter: str, dest: Path, prefix: str, dry_run: bool) -> None:
    from kvagents.mqtt.session.topics import FilterError, parse_filter

    try:
        levels = parse_filter(filter).levels
    except FilterError as error:
        raise click.UsageError(f"{filter}: {error}") from None
    console, root = console_of(ctx), Path(("agent", "mqtt", agent))
    rows: list[tuple[tuple[str, ...], dict[str, Any]]] = []
    async with console.session() as session:
        with session.limit():
            known = await values_below(session.client, root)
            async with session.client.tree(Path(("mqtt", *prefix.split("/")))) as messages:
                announced = [(row.path, row.value) async for row in messages]
            for path, entry, why in _planned(announced, root, dest, levels, prefix):
                if path in known or (entry and _is_read(entry, known)):
                    continue
                if entry and not dry_run:
                    await session.client.set(path, entry, timeout=console.timeout_s)
                text = f"{entry['dest']}  {why}".rstrip() if entry else f"not understood: {why}"
                rows.append(((str(path), text), {"path": str(path), "entry": entry, "problem": why or None}))
    console.show(("ENTRY", "VALUE AT"), rows, empty="nothing new was announced at these topics")


def _is_read(entry: dict[str, Any], known: dict[Path, Any]) -> bool:
    """Return True if another entry already reads the same value."""
    return any(
        isinstance(value, dict) and (value.get("topic"), value.get("field")) == (entry["topic"], entry.get("field"))
        for value in known.values()
    )


def _planned(
    announced: list[tuple[Path, Any]], root: Path, dest: Path, levels: tuple[str, ...], prefix: str
) -> list[tuple[Path, dict[str, Any] | None, str]]:
    """Return the path of each announced value's binding, its entry if any, and what was not understood."""
    from kvagents.mqtt.discovery import NotUnderstood, binding_of, entities, is_control, is_meant, place_of

    found: list[tuple[Path, dict[str, Any] | None, str]] = []
    places: Counter[tuple[str, str]] = Counter()
    for path, payload in announced:
        topic = "/".join(map(str, path[1:]))
        try:
            for entity in entities(topic, str(payload), len(prefix.split("/"))):
                if is_meant(entity, levels):
                    device, name = place_of(entity)
                    places[device, name] += 1
                    if (count := places[device, name]) > 1:
                        name = f"{name}_{count}"
                    try:
                        binding = binding_of(entity, dest / (device, name), dest / (device, "set", name))
                        note = READ_ONLY if is_control(entity) and "src" not in binding else ""
                        found.append((root / (device, name), binding, note))
                    except NotUnderstood as error:
                        found.append((root / (device, name), None, str(error)))
        except NotUnderstood as error:
            found.append((path, None, str(error)))
    return found


adopt: Final = command(
    "adopt",
    _adopt,
    help="Create bindings in AGENT for the devices whose topics match FILTER. Their values and commands go below "
    "DEST.\n\nDevices are found through their retained Home Assistant discovery messages. Existing bindings are "
    "kept. Unsupported values are listed, so that you can configure them by hand.",
    examples=("kv mqtt adopt house 'zigbee2mqtt/#' home", "kv mqtt adopt house 'shellies/#' home --dry-run"),
    params=(
        click.Argument(["agent"]),
        click.Argument(["filter"]),
        click.Argument(["dest"], type=PathParam()),
        click.Option(
            ["--prefix"],
            metavar="TOPIC",
            default=DISCOVERY,
            show_default=True,
            help="The discovery prefix.",
        ),
        click.Option(["--dry-run"], is_flag=True, help="Only show what would be written."),
    ),
)
