"""``kv rules import``."""

from __future__ import annotations

import sys
from collections.abc import Mapping, Sequence
from contextlib import nullcontext
from pathlib import Path as FilePath
from typing import Any, Final

import asyncclick as click

from kvagents.framework.cli.console import Console, command, console_of
from kvagents.framework.errors import Failed
from kvagents.framework.planning.config import Config, Problem
from kvagents.framework.tree.reads import values_below
from kvagents.rules.checks import IGNORED, read_plan
from kvagents.rules.files import MAX_BYTES, entries_of, merged, read_document
from kvagents.rules.home_assistant import Entities, Translation, automations_in, translate
from kvagents.rules.overview import RULES
from kvnode.client import ABSENT, Client, Put
from kvnode.core.path import Path, PathError
from kvnode.data.plural import counted
from kvnode.data.sources import SOURCES
from kvnode.data.value_text import to_data
from kvnode.data.yamlout import to_yaml

BATCH: Final = 200
NAME: Final = click.Option(["--name"], metavar="NAME", default="house", show_default=True, help="Name of the agent.")


def read_file(file: str) -> Any:
    """Parse a file, or standard input for ``-``. Raises ClickException."""
    name = "standard input" if file == "-" else file
    try:
        with nullcontext(sys.stdin.buffer) if file == "-" else FilePath(file).open("rb") as stream:
            return read_document(stream.read(MAX_BYTES + 1), name)
    except OSError as error:
        raise click.ClickException(f"{name}: {error.strerror}") from None
    except Failed as error:
        raise click.ClickException(error.message) from None


async def config_in_tree(client: Client, agent: str) -> tuple[dict[Path, Any], dict[Path, Any]]:
    """The entries of an agent, and the sources of all values."""
    entries = await values_below(client, RULES / (agent,))
    return entries, await values_below(client, SOURCES)


def _entity_map(file: str | None) -> dict[str, Path]:
    document = {} if file is None else read_file(file)
    try:
        paths = {key.lower(): Path.parse(str(text)) for key, text in document.items()}
    except (AttributeError, PathError):
        paths = None
    if paths is None or any(len(path) < 2 for path in paths.values()):
        raise click.UsageError(f"{file}: expected lines such as light.hall: home.hall.lamp")
    return paths


def _location(zone: str | None, place: str | None) -> dict[str, Any]:
    try:
        found = {"zone": zone, "place": place and [float(part) for part in place.split(",")]}
    except ValueError:
        raise click.UsageError("--place takes latitude and longitude, such as 52.5,13.4") from None
    return {key: value for key, value in found.items() if value}


def _new_problems(before: Config, new: Mapping[Path, Any]) -> list[Problem]:
    """Return the problems of the new entries, and those that they would cause in existing ones."""
    after = merged({path: before.value(path) for path in before}, new)
    known = set(read_plan(before).problems)
    problems = read_plan(Config(before.root, after, before.tree)).problems
    return [problem for problem in problems if problem.path in new or problem not in known]


def _entries(root: Path, translations: Sequence[Translation]) -> dict[Path, Any]:
    return {root / (name,): rule for one in translations for name, rule in one.rules.items()}


def _checked(translations: Sequence[Translation], before: Config, own: Mapping[Path, Any]) -> list[Translation]:
    """Leave out each automation that has a rule which the agent would refuse."""
    problems = {one.path: one for one in _new_problems(before, {**own, **_entries(before.root, translations)})}
    checked = []
    for one in translations:
        problem = next((problems[path] for path in _entries(before.root, [one]) if path in problems), None)
        if problem is None:
            checked.append(one)
        else:
            reason = f"it needs --{problem.key}" if problem.key in ("zone", "place") else problem.message
            checked.append(Translation(one.title, problem=reason))
    return checked


def _report(console: Console, translations: Sequence[Translation], entities: Entities, verb: str) -> None:
    """Print the path of each entity and the outcome for each automation."""
    lines = [f"{entity}: {path}" for entity, path in sorted(entities.paths.items())]
    lines = ["Paths of entities (change them with --map):", *(f"  {line}" for line in lines), ""] if lines else []
    lines += [f"{verb}  {one.title}: {', '.join(one.rules)}" for one in translations if one.rules]
    lines += _skipped(translations)
    lines.append(f"{verb} {sum(bool(one.rules) for one in translations)} of {counted(len(translations), 'automation')}")
    automations = [{"title": one.title, "rules": one.rules, "problem": one.problem} for one in translations]
    paths = {entity: str(path) for entity, path in entities.paths.items()}
    console.answer({"automations": automations, "entities": paths}, "\n".join(lines))


def _skipped(translations: Sequence[Translation]) -> list[str]:
    return [" ".join(f"skipped   {one.title}: {one.problem}".splitlines()) for one in translations if one.problem]


def _print(console: Console, root: Path, new: Mapping[Path, Any], translations: Sequence[Translation]) -> None:
    rules = {str(Path(path[len(root) :])): rule for path, rule in new.items() if path != root}
    document = to_data({**new.get(root, {}), **rules})
    console.answer(document, "\n".join([*(f"# {line}" for line in _skipped(translations)), to_yaml(document)]))


async def _import(ctx: click.Context, file: str, name: str, dry_run: bool, prints: bool, **options: Any) -> int:
    console, root = console_of(ctx), RULES / (name,)
    document, paths = read_file(file), _entity_map(options["map"])
    automations = automations_in(document)
    try:
        new = entries_of(document, name, file) if automations is None else {}
    except Failed as error:
        raise click.ClickException(error.message) from None
    if location := _location(options["zone"], options["place"]):
        new = merged(new, {root: location})
    async with console.session() as session:
        with session.limit():
            old, sources = await config_in_tree(session.client, name)
        before = Config(root, old, sources)
        entities = Entities(paths, (Path(path[len(SOURCES) :]) for path in sources))
        translations = _checked(translate(automations, entities), before, new) if automations else []
        new |= _entries(root, translations)
        problems, after = _new_problems(before, new), merged(old, new)
        for ignored in [one for one in problems if one.code == IGNORED]:
            click.echo(f"warning: {ignored}", err=True)
            problems.remove(ignored)
        changed = [path for path in new if old.get(path, ABSENT) != after[path]]
        if not (problems or dry_run or prints):
            for at in range(0, len(changed), BATCH):
                writes = [Put(path, after[path]) for path in changed[at : at + BATCH]]
                await session.client.batch(writes, timeout=console.timeout_s)
    if problems:
        found = [(str(one.path), f"{one.key}: {one.message}" if one.key else one.message) for one in problems]
        console.show(("RULE", "PROBLEM"), [(cells, {"path": cells[0], "message": cells[1]}) for cells in found])
        click.echo(f"nothing was written: {counted(len(problems), 'problem')}", err=True)
        return 1
    if prints:
        _print(console, root, new, translations)
    elif automations is not None:
        _report(console, translations, entities, "would import" if dry_run else "imported")
    else:
        rows = [((str(path), "changed" if path in old else "new"), {"path": str(path)}) for path in changed]
        console.show(("RULE", "WOULD BE" if dry_run else "IS NOW"), rows, empty="nothing to change")
    return int(any(one.problem for one in translations))


import_: Final = command(
    "import",
    _import,
    help="Write the rules in FILE (- for standard input) into the tree.\n\nFILE is YAML or JSON. If it is a map of "
    "rules by name, all of them are written or none. If it holds Home Assistant automations, those that fit the "
    "language are written; the others are listed with the reason, and the exit code is 1.",
    examples=(
        "kv rules import rules.yaml",
        "kv rules import automations.yaml --map entities.yaml --zone Europe/Berlin --dry-run",
    ),
    params=(
        click.Argument(["file"], metavar="FILE"),
        NAME,
        click.Option(["--map"], metavar="FILE", help="Paths of entities, in lines such as light.hall: home.hall.lamp."),
        click.Option(["--zone"], metavar="ZONE", help="Set the agent's time zone, such as Europe/Berlin."),
        click.Option(["--place"], metavar="LAT,LON", help="Set the agent's latitude and longitude."),
        click.Option(["--dry-run"], is_flag=True, help="Only show what would be written."),
        click.Option(["--print", "prints"], is_flag=True, help="Print the rules as a file instead of writing them."),
    ),
)
