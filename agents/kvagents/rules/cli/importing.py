"""``kv rules import``."""

from __future__ import annotations

import json
import re
import shlex
import sys
from collections.abc import Mapping, Sequence
from contextlib import nullcontext, suppress
from pathlib import Path as FilePath
from typing import Any, Final

import asyncclick as click

from kvagents.framework import Config, values_below
from kvagents.framework.cli.console import (
    Console,
    command,
    failures_as,
    overridden_by,
    parameters,
)
from kvagents.framework.cli.into import INTO, write_into
from kvagents.framework.toolbox.moved_in import HOME
from kvagents.rules.checking.checks import IGNORED, read_plan
from kvagents.rules.home_assistant import Entities, Translation, automations_in, has_automations, translate
from kvagents.rules.home_assistant.checking import accepted, entries_for, new_problems
from kvagents.rules.home_assistant.definitions import Definitions
from kvagents.rules.home_assistant.entities import TreeFacts
from kvagents.rules.home_assistant.folder import definitions_around
from kvagents.rules.home_assistant.house import helper_value
from kvagents.rules.home_assistant.loading import load_data
from kvagents.rules.home_assistant.needs import Needs, Usage, needs_of
from kvagents.rules.home_assistant.ownership import leave_shared_helpers, remaining_users
from kvagents.rules.home_assistant.syntax import Unsupported
from kvagents.rules.parsing.catalogue import declarations
from kvagents.rules.parsing.files import MAX_BYTES, entries_of, merged, read_document
from kvagents.rules.parsing.rule import RULES
from kvnode.client import ABSENT, Client, Put, Refused
from kvnode.client.points import visible
from kvnode.core.path import Path, PathError
from kvnode.data.subtrees import ABOUT, SOURCES
from kvnode.data.text.plural import counted
from kvnode.data.text.value_text import to_data
from kvnode.data.text.yamlout import to_yaml
from kvnode.model.literals import Misfit
from kvnode.model.sources import STATUS, Source

BATCH: Final = 10_000
"""The most entries of one import, which is written whole or not at all."""
NAME: Final = click.Option(["--name"], metavar="NAME", default="house", show_default=True, help="Name of the agent.")


def _contents(file: str) -> tuple[bytes, str]:
    """Return the bytes of a file, or of standard input for ``-``, and its name. Raises ClickException."""
    name = "standard input" if file == "-" else file
    try:
        with nullcontext(sys.stdin.buffer) if file == "-" else FilePath(file).open("rb") as stream:
            return stream.read(MAX_BYTES + 1), name
    except OSError as error:
        raise click.ClickException(f"{name}: {error.strerror}") from None


def read_file(file: str, *, may_be_empty: bool = False) -> Any:
    """Parse a file, or standard input for ``-``. Raises ClickException."""
    with failures_as(click.ClickException):
        return read_document(*_contents(file), may_be_empty=may_be_empty)


def _read_input(file: str) -> Any:
    """Like :func:`read_file`, but automations may use all of Home Assistant's YAML."""
    data, name = _contents(file)
    if has_automations(document := load_data(data, FilePath(file))):
        return document
    with failures_as(click.ClickException):
        return read_document(data, name)


async def _tree(client: Client, sources: Mapping[Path, Any], degrees: str | None) -> tuple[TreeFacts, dict[Path, Any]]:
    """Return the facts about adopted entities, and the entries of the agents that imported rules work with."""
    declared = [path for path in sources if path.is_below(SOURCES)]
    parsed = {Path(path[len(SOURCES) :]): Source.from_value(sources[path]) for path in declared}
    tree = TreeFacts({path: source for path, source in parsed.items() if source is not None})
    entries: dict[Path, Any] = {}
    for top in (*(RULES.parent / (kind,) for kind in ("mqtt", "hass", "notify")), STATUS / ("hass",)):
        with suppress(Refused):
            entries |= await values_below(client, top)
    for root in dict.fromkeys(Path(path[:3]) for path in entries if path[1] in ("mqtt", "hass")):
        tree.adopt(Config(root, {path: value for path, value in entries.items() if path.is_below(root)}), degrees)
    statuses = [value for path, value in entries.items() if path.is_below(STATUS) and isinstance(value, dict)]
    with suppress(Refused):
        tree.valued = set(await values_below(client, HOME))
    tree.allows = [str(pattern) for status in statuses for pattern in status.get("allows", ())]
    return tree, entries


async def config_in_tree(client: Client, agent: str) -> tuple[dict[Path, Any], dict[Path, Any]]:
    """The entries of an agent, and the declarations of all values."""
    return await values_below(client, RULES / (agent,)), await declarations(client)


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


def _translated(
    automations: Sequence[Any], entities: Entities, before: Config, own: Mapping[Path, Any]
) -> tuple[Entities, list[Translation]]:
    """Translate until no helper moves that a skipped automation still uses."""
    definitions = entities.definitions
    while automations:
        translations = accepted(translate(automations, entities), before, own)
        remaining = remaining_users(zip(automations, translations, strict=True), definitions)
        if not leave_shared_helpers(remaining, entities.paths, definitions):
            return entities, translations
        entities = Entities(entities.given, entities.tree.sources, entities.tree, definitions)
    return entities, []


def _report(console: Console, translations: Sequence[Translation], needs: Needs, verb: str) -> None:
    """Print the path of each entity, the outcome for each automation, and what the rules still lack."""
    lines = [f"  {entity}: {path}" for entity, path in sorted(needs.paths.items())]
    lines = ["Paths of entities (change them with --map):", *lines, ""] if lines else []
    for one in translations:
        lines += [f"{verb}  {one.title}: {', '.join(one.rules)}"] if one.rules else []
        lines += [f"note      {one.title}: {note}" for note in one.notes]
    lines += _skipped(translations)
    lines += [f"new value {path} = {json.dumps(value, ensure_ascii=False)}" for path, value in needs.values.items()]
    lines += _warnings(needs)
    total = f"{verb} {sum(bool(one.rules) for one in translations)} of {counted(len(translations), 'automation')}"
    if needs.unconnected:
        total += f"; {counted(len(needs.unconnected), 'path is', 'paths are')} not connected yet"
    answer = {
        "automations": [
            {"title": one.title, "rules": one.rules, "problem": one.problem, "notes": list(one.notes)}
            for one in translations
        ],
        "entities": {entity: str(path) for entity, path in needs.paths.items()},
        "values": {str(path): value for path, value in needs.values.items()},
        "unconnected": {str(path): advice for path, advice in needs.unconnected.items()},
    }
    console.answer(answer, "\n".join([*lines, total]))


def _skipped(translations: Sequence[Translation]) -> list[str]:
    return [" ".join(f"skipped   {one.title}: {one.problem}".splitlines()) for one in translations if one.problem]


def _warnings(needs: Needs) -> list[str]:
    return [f"warning   {path}: {advice}" for path, advice in needs.unconnected.items()]


def _first_steps(needs: Needs) -> list[str]:
    return [f"first run: kv set {shlex.join([str(path), json.dumps(value)])}" for path, value in needs.values.items()]


def _print(
    console: Console, root: Path, new: Mapping[Path, Any], translations: Sequence[Translation], needs: Needs
) -> None:
    rules = {str(Path(path[len(root) :])): rule for path, rule in new.items() if path != root}
    document = {**new.get(root, {}), **rules}
    comments = [f"# {line}" for line in (*_skipped(translations), *_first_steps(needs), *_warnings(needs))]
    console.answer(document, "\n".join([*comments, to_yaml(to_data(document))]))


async def _needs(
    client: Client, translations: Sequence[Translation], after: Config, entities: Entities, agents: Mapping[Path, Any]
) -> Needs:
    if not translations:
        return Needs()
    names = {name for one in translations for name in one.rules}
    usage = Usage.of(read_plan(after).bindings.values(), names)
    unprovided = {*usage.read, *usage.written, *usage.sent} - entities.tree.sources.keys()
    present = {path for path in unprovided if await visible(client, path) is not None}
    needs = needs_of(translations, usage, present, entities, agents)
    needs.values = {path: value for path, value in needs.values.items() if value is not None}
    for helper, path in needs.paths.items():
        if entities.is_helper(path) and ABOUT / path not in after.tree and (about := _about(helper, entities)):
            needs.values[ABOUT / path] = about
    return needs


def _about(helper: str, entities: Entities) -> dict[str, Any]:
    """Return the annotation without which a helper would mean something else: its limits, or that it is a week."""
    try:
        value = helper_value(helper, entities)
    except (Unsupported, Misfit):
        return {}
    return {key: item for key, item in value.items() if key in ("min", "max") or (key, item) == ("kind", "week")}


def _leftovers(old: Mapping[Path, Any], new: Mapping[Path, Any]) -> list[str]:
    """Find the rules into which an earlier version split an automation that is now imported again."""
    stems = {path: re.sub(r"_+\d+$", "", str(path[-1])) for path in old.keys() - new.keys()}
    return sorted(str(path[-1]) for path, stem in stems.items() if path.parent / (stem,) in old.keys() & new.keys())


async def warn_of_consequences(client: Client, written: Mapping[Path, Any]) -> None:
    """Name what the replaced rules leave on, and the other entries that they affect."""
    from kvagents.framework.running.consequences import affected_by
    from kvagents.framework.running.edits import Edit

    with suppress(Refused):  # the user may have rights only for the rules
        for affected in await affected_by(client, Edit(written)):
            click.echo(f"warning: {affected}", err=True)


async def _write(client: Client, entries: Mapping[Path, Any], timeout_s: float) -> None:
    if len(entries) > BATCH:
        raise click.ClickException(f"nothing was written: one import can change at most {BATCH} entries")
    await client.batch([Put(path, value) for path, value in entries.items()], timeout=timeout_s)


@command(
    "import",
    examples=(
        "kv rules import rules.yaml",
        "kv rules import automations.yaml --map entities.yaml --zone Europe/Berlin --dry-run",
    ),
)
@click.argument("file", metavar="FILE")
@parameters(NAME)
@click.option("--map", metavar="FILE", help="Paths of entities, in lines such as light.hall: home.hall.lamp.")
@click.option(
    "--config",
    metavar="FILE",
    help="Home Assistant's configuration.yaml, for scripts, scenes, groups and helpers (default: the one "
    "beside FILE, or in the folder above).",
)
@click.option("--turned-off", is_flag=True, help="Also import automations that are off in Home Assistant.")
@click.option("--zone", metavar="ZONE", help="Set the agent's time zone, such as Europe/Berlin.")
@click.option("--place", metavar="LAT,LON", help="Set the agent's latitude and longitude.")
@parameters(INTO)
@click.option("--dry-run", is_flag=True, help="Only show what would be written.")
@click.option("--print", "prints", is_flag=True, help="Print the rules as a file instead of writing them.")
async def import_(console: Console, file: str, name: str, dry_run: bool, prints: bool, **options: Any) -> int:
    """Write the rules in FILE (- for standard input) into the tree.

    FILE is YAML or JSON. If it is a map of rules by name, all of them are written or none. If it holds Home Assistant
    automations, those that fit the language are written; the others are listed with the reason, and the exit code is 1.
    """
    overridden_by("--print", "--into")
    root = RULES / (name,)
    document, paths = _read_input(file), _entity_map(options["map"])
    automations = automations_in(document)
    place, main = (None if one in (None, "-") else FilePath(one) for one in (file, options["config"]))
    definitions, warnings = definitions_around(document, place, main) if automations else (Definitions(), [])
    for warning in warnings:
        click.echo(f"warning: {warning}", err=True)
    if options["turned_off"]:
        definitions.turned_off.clear()
    with failures_as(click.ClickException):
        new = entries_of(document, name, file) if automations is None else {}
    if location := _location(options["zone"], options["place"]):
        new = merged(new, {root: location})
    async with console.session() as session:
        with session.limit():
            old, sources = await config_in_tree(session.client, name)
            tree, agents = (
                await _tree(session.client, sources, definitions.degrees) if automations else (TreeFacts(), {})
            )
        tree.registry = definitions.registry | tree.registry
        before = Config(root, old, sources)
        entities, translations = _translated(
            automations or [], Entities(paths, tree.sources, tree, definitions), before, new
        )
        new |= entries_for(root, translations)
        needs = await _needs(session.client, translations, Config(root, merged(old, new), sources), entities, agents)
        problems, after = new_problems(before, new), merged(old, new)
        for ignored in [one for one in problems if one.code == IGNORED]:
            click.echo(f"warning: {ignored}", err=True)
            problems.remove(ignored)
        if translations and (leftovers := _leftovers(old, new)):
            click.echo(
                f"warning: if an earlier import wrote {', '.join(leftovers)}, delete them, or they act too", err=True
            )
        changed = [path for path in new if old.get(path, ABSENT) != after[path]]
        if not (problems or prints or options["into"]):
            written = needs.values | {path: after[path] for path in changed}
            if old.keys() & written:
                await warn_of_consequences(session.client, written)
            if not dry_run:
                await _write(session.client, written, console.timeout_s)
    if problems:
        found = [(str(one.path), f"{one.key}: {one.message}" if one.key else one.message) for one in problems]
        console.show(("RULE", "PROBLEM"), [(cells, {"path": cells[0], "message": cells[1]}) for cells in found])
        click.echo(f"nothing was written: {counted(len(problems), 'problem')}", err=True)
        return 1
    if options["into"] is not None and not (prints or dry_run):
        for line in (*_skipped(translations), *_first_steps(needs), *_warnings(needs)):
            click.echo(line, err=True)
        write_into(console, options["into"], f"rules-{name}", new)
    elif prints:
        _print(console, root, new, translations, needs)
    elif automations is not None:
        _report(console, translations, needs, "would import" if dry_run else "imported")
    else:
        rows = [((str(path), "changed" if path in old else "new"), {"path": str(path)}) for path in changed]
        console.show(("RULE", "WOULD BE" if dry_run else "IS NOW"), rows, empty="nothing to change")
    return int(any(one.problem for one in translations))
