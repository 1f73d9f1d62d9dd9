"""``kv import``: import data saved by another system."""

from __future__ import annotations

from pathlib import Path as FilePath
from typing import Any, Final

import asyncclick as click

from kvnode.cli.arguments.rows import ack_option
from kvnode.cli.command import KvGroup, Lazy, command
from kvnode.cli.console import Console
from kvnode.cli.entries.loading import Counts
from kvnode.cli.errors import usage
from kvnode.core.path import Path, PathError
from kvnode.data.importing.moat import MoatError, MoatState, Skipped, read_state
from kvnode.data.text.plural import counted

from .import_shared import below_option, counts_row, dry_run_option, first_lines, write_values

IMPORTER: Final = "kv import moat"
"""The author of what is imported, by which a later import knows the values that it may replace."""

group: Final = KvGroup(
    "import",
    lazy={
        "moat": Lazy("import_:moat", "Import a moat-kv state file."),
        "yaml": Lazy("import_files:yaml", "Import a YAML tree."),
        "json": Lazy("import_files:json", "Import a JSON tree."),
        "csv": Lazy("import_files:csv", "Import a table of paths and values."),
        "consul": Lazy("import_files:consul", "Import a Consul export."),
        "etcd": Lazy("import_files:etcd", "Import an etcd export."),
        "redis": Lazy("import_files:redis", "Import a JSON dump of Redis."),
        "mosquitto": Lazy("import_files:mosquitto", "Import the output of mosquitto_sub."),
    },
    help="Import data from another system.\n\nFor the folder of a Home Assistant, use kv init --from.",
    examples=("kv import moat state.save --dry-run", "kv import csv house.csv --below home"),
)


@command(
    "moat",
    examples=(
        "kv import moat state.save --dry-run",
        "kv import moat state.save",
        "kv import moat state.save --below old",
    ),
)
@click.argument("file", type=click.Path(dir_okay=False, path_type=FilePath))
@below_option
@click.option("--partial", is_flag=True, help="Import the intact part of a truncated file.")
@dry_run_option
@click.option("--no-convert", is_flag=True, help="Do not convert agents and the inventory.")
@ack_option
async def moat(
    console: Console, file: FilePath, below: Path, partial: bool, dry_run: bool, ack: str, no_convert: bool = False
) -> None:
    """Import FILE, a state or log of changes saved by moat-kv (moat kv server ... save).

    It replaces only values that an import has written, and deletes nothing, so it is safe to repeat. Entries that are
    not imported are listed with the reason. The hidden tree of moat-kv (below null) goes to @.moat, where it has no
    effect. Credentials of users are not imported.

    The entries for 1-Wire, KNX, GPIO, WAGO, Akumuli and the inventory are also converted to entries below agent and
    inv.
    """
    from .import_moat_agents import add_agents, describe

    out = console.output()
    state = _read(file, partial=partial)
    agents = {} if no_convert else add_agents(state.values)
    values = _moved_below(state, below)
    counts = await write_values(console, values, state.skipped, ack, dry_run=dry_run, importer=IMPORTER)
    out.one(
        _report(state, counts, dry_run) | agents,
        lambda: "\n".join([_summary(state, counts, dry_run), *describe(agents)]),
    )


def _read(file: FilePath, *, partial: bool) -> MoatState:
    try:
        with file.open("rb") as stream:
            state = read_state(stream)
    except OSError as exc:
        raise usage(f"{file}: {exc.strerror}") from None
    except MoatError as exc:
        hint = "; for YAML, use kv import yaml or kv modbus import" if file.suffix in (".yaml", ".cfg") else ""
        raise usage(f"{file}: {exc}{hint}") from None
    if state.cut_at is not None and not partial:
        raise usage(f"{file}: truncated at byte {state.cut_at}; use --partial to import the intact part")
    if not (state.values or state.deleted or state.states or state.skipped):
        raise usage(f"{file}: contains no moat-kv records")
    return state


def _moved_below(state: MoatState, below: Path) -> dict[Path, Any]:
    """Prefix each path with `below`, skipping those that become too long."""
    values = {}
    for path, value in state.values.items():
        try:
            values[below / path] = value
        except PathError as exc:
            state.skipped.append(Skipped(str(path), str(exc)))
    return values


def _report(state: MoatState, counts: Counts, dry_run: bool) -> dict[str, Any]:
    return {
        **counts_row(counts),
        "hidden": state.hidden(),
        "deleted": state.deleted,
        "skipped": [{"path": path, "why": why} for path, why in state.skipped],
        "dry_run": dry_run,
    }


def _summary(state: MoatState, counts: Counts, dry_run: bool) -> str:
    done = "would be written where they differ" if dry_run else str(counts)
    lines = [f"{counted(counts.paths, 'value')}: {done}"]
    if hidden := state.hidden():
        some = counted(hidden, "of them is", "of them are")
        lines.append(f"{some} internal to moat-kv, kept below @.moat for reference only")
    if state.deleted:
        lines.append(f"{counted(state.deleted, 'deleted entry', 'deleted entries')} left out")
    if state.skipped:
        lines.append(f"{counted(len(state.skipped), 'entry', 'entries')} skipped:")
        lines += first_lines(state.skipped, ": ".join)
    return "\n".join(lines)
