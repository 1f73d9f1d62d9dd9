"""``kv export``."""

from __future__ import annotations

from pathlib import Path as FilePath

from kvhouse.commands.shared import folder_argument
from kvnode.cli.command import command
from kvnode.cli.console import Console
from kvnode.cli.errors import CliError, Exit, complain
from kvnode.cli.text import printable


@command("export", examples=("kv export house",))
@folder_argument
async def export(console: Console, folder: FilePath) -> None:
    """Write the configuration that was made outside the files, as on the page, back to DIR.

    An edited entry is changed where it stands, and comments are kept. New entries go to a new file, house.yaml or else
    exported-N.yaml. What devices have announced stays out: each is one line.

    Values stay out too. The times of a week are a value, so the command prints those that the files lack.
    """
    from kvagents.framework.running.survey import survey
    from kvhouse import applying, exporting
    from kvhouse.compiling import House, compile_house
    from kvhouse.errors import Invalid
    from kvhouse.folder import files_in, merge, read_texts, write_texts
    from kvhouse.tree import read_tree, require_configuration, rows_below
    from kvnode.client import ABSENT
    from kvnode.core.path import Path
    from kvnode.data.about import ABOUT
    from kvnode.data.applied import without_state

    texts = read_texts(folder) if files_in(folder) else {}
    house = compile_house(merge(texts)) if texts else House()
    async with console.session() as link:
        await require_configuration(link)
        meter_and_price = await rows_below(link, Path(("web", "energy")))
        tree = await read_tree(link, [*house.entries, *meter_and_price])
        values = tree.values
        decided = applying.decided(values)
        recorded = {path for record in tree.records for path in record} if texts else set()
        lacking = {path: value for path, value in decided.items() if path not in house.entries and path not in recorded}
        edits = {path: without_state(path, values.get(path, ABSENT)) for path in applying.edited_in_tree(house, tree)}
        for path in [path for path in lacking if path[:2] == ABOUT and Path(path[2:]) in house.values]:
            edits[path] = lacking.pop(path)
        changed = exporting.written_back(house, texts, edits)
        unprovided = survey(house.entries | tree.values).unprovided(house.values)
        needed = [use.target for use, _ in unprovided if use.entry in lacking or use.entry in edits]
        text = exporting.new_file(lacking, {path: {} for path in needed if isinstance(path, Path)}, house)
        if not texts and len(nodes := list(await rows_below(link, Path(("@", "nodes"))))) == 1:
            text = exporting.sole_host(str(nodes[0][-1]), tree.record.value if tree.record else {}) + text
        try:
            after = compile_house(merge({**texts, **changed, "the new file": text}))
        except Invalid as error:
            raise CliError(f"nothing was exported: an edit does not fit the files: {error}", Exit.REFUSED) from None
        times = {}
        for week in exporting.weeks_in(after):
            if (reading := (await rows_below(link, week)).get(week)) is not None:
                times[week] = reading.value
        write_texts(changed, {})
        new = _create(folder, text) if text or not texts else None
        if texts:
            await applying.record_export(link, tree, after, [*lacking, *edits], lacking)
    for message in exporting.weeks_left_out(after, times):
        complain(message)
    files = [*changed, *([] if new is None else [str(new)])]
    row = {"file": new and str(new), "edited": list(changed), "entries": len(lacking) + len(edits)}
    console.output().one(row, lambda: "\n".join(map(printable, files)) or "nothing to export")


def _create(folder: FilePath, text: str) -> FilePath:
    folder.mkdir(parents=True, exist_ok=True)
    file, number = folder / "house.yaml", 0
    while file.exists():
        number += 1
        file = folder / f"exported-{number}.yaml"
    with file.open("x", encoding="utf-8") as out:
        out.write(text)
    return file
