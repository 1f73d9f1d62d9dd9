"""``kv rename``."""

from __future__ import annotations

from pathlib import Path as FilePath

import asyncclick as click

from kvhouse.commands.shared import folder_option, yes_option
from kvhouse.prompts import ask_first, warn
from kvnode.cli.arguments.rows import PATH
from kvnode.cli.command import command
from kvnode.cli.console import Console
from kvnode.cli.errors import usage
from kvnode.core.path import Path
from kvnode.data.text.printable import printable


@command(
    "rename",
    examples=("kv rename home.hall.lamp home.hall.ceiling", "kv rename home.attic home.studio --dir house --yes"),
)
@click.argument("old", type=PATH)
@click.argument("new", type=PATH)
@folder_option
@yes_option
async def rename(console: Console, old: Path, new: Path, folder: FilePath, yes: bool) -> None:
    """Rename the value OLD, and everything below it, to NEW.

    Bindings, rules, dashboards, grants, values, counters, recorded series and Home Assistant's entities all follow. The
    files of the house are edited, with their comments kept, and applied. Without such files, only the tree changes.
    """
    from kvhouse.editing.catching_up import refuse_behind
    from kvhouse.editing.moving import carry_out, plan_move
    from kvhouse.editing.renaming import Rename
    from kvhouse.files.folder import files_in
    from kvhouse.files.model import House
    from kvhouse.planning.applying import load
    from kvhouse.planning.kept_files import KeptFiles
    from kvhouse.planning.tree import read_tree, require_configuration, rows_below

    if old.is_below(new) or new.is_below(old):
        raise usage("OLD and NEW must not be the same, nor lie below one another")
    if {old[0], new[0]} & {"@", "agent"} or "set" in (*old, *new):
        raise usage("only values can be renamed, not commands, nor entries below @ and agent; see kv move")
    async with console.session() as link:
        await require_configuration(link)
        tree = await read_tree(link)
        if tree.record is not None and not files_in(folder):
            raise usage(f"this cluster is configured from files, and {folder} has none; name their folder with --dir")
        house = House() if tree.record is None else load(folder)
        if house.texts:
            refuse_behind(await KeptFiles.read(link, tree, folder), house, "nothing was renamed")
        values, is_taken = await rows_below(link, old), bool(await rows_below(link, new))
        move = plan_move(Rename(old, new), tree, house, values, is_taken)
        console.last_survey = move.after
        warn(move.warnings)
        lines = [f"{sign} {path}" for sign, path in move.changes]
        changes = [{"sign": sign, "entry": str(path)} for sign, path in move.changes]
        out = console.output()
        out.one(
            {"changes": changes, "files": list(move.texts), "values": len(values)},
            lambda: "\n".join(map(printable, lines)),
        )
        ask_first(f"rename {old} to {new}?", yes=yes)
        await carry_out(link, move)
    if out.human:
        out.line(printable(f"renamed {old} to {new}"))
