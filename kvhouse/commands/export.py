"""``kv export``."""

from __future__ import annotations

from pathlib import Path as FilePath

import asyncclick as click

from kvhouse.commands.shared import folder_argument
from kvnode.cli.command import command
from kvnode.cli.render import Output
from kvnode.cli.session import session
from kvnode.cli.settings import settings_of
from kvnode.cli.text import printable


@command(
    "export",
    help="""Write the configuration that the tree has and DIR lacks to a new file in DIR, and print its name.

    The file is house.yaml, or else exported-N.yaml. Existing files are never edited. Run kv apply afterwards, so that
    later edits of the file count as changes.""",
    examples=("kv export house",),
)
@folder_argument
@click.pass_context
async def export(ctx: click.Context, folder: FilePath) -> None:
    """See the help text above."""
    from kvagents.framework.cli.into import flow_text, section_text
    from kvagents.framework.running.survey import survey
    from kvhouse.applying import load, read_tree, rows_below
    from kvhouse.compiling import House
    from kvhouse.folder import files_in
    from kvnode.core.path import Path
    from kvnode.data.applied import without_state

    is_new = not files_in(folder)
    house = House() if is_new else load(folder)
    async with session(ctx) as link:
        tree = await read_tree(link)
        nodes = list(await rows_below(link, Path(("@", "nodes"))))
    lacking = {path: without_state(path, value) for path, value in tree.values.items() if path not in house.entries}
    unprovided = survey(lacking | house.entries).unprovided(house.values)
    plain = {use.target: None for use, _ in unprovided if use.entry in lacking and isinstance(use.target, Path)}
    hosts = f"hosts:\n  {flow_text(nodes[0][-1])}: {{}}\n" if is_new and len(nodes) == 1 else ""
    out = Output(settings_of(ctx).format)
    if not lacking and not is_new:
        out.one({"file": None, "entries": 0}, lambda: "nothing to export")
        return
    file = _create(folder, hosts + section_text("values", plain) + section_text("entries", lacking))
    out.one({"file": str(file), "entries": len(lacking)}, lambda: printable(str(file)))


def _create(folder: FilePath, text: str) -> FilePath:
    folder.mkdir(parents=True, exist_ok=True)
    file, number = folder / "house.yaml", 0
    while file.exists():
        number += 1
        file = folder / f"exported-{number}.yaml"
    with file.open("x", encoding="utf-8") as out:
        out.write(text)
    return file
